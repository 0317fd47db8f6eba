//! Files of CAs, against `openssl verify`.

use std::fs;
use std::process::{Command, Output};

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tidings_tokio::internal::{Purpose, authorities_in};

/// A folder with the roots `one` and `two`, and a certificate from each.
struct Folder(TempDir);

impl Folder {
    fn new() -> Result<Folder> {
        let folder = Folder(tempfile::tempdir()?);
        let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc";
        for root in ["one", "two"] {
            folder.text(&format!("{request} -subj /CN={root} -keyout {root}.key -out {root}.pem"))?;
            let issuer = format!("-CA {root}.pem -CAkey {root}.key");
            folder.text(&format!("{request} -subj /CN=peer {issuer} -keyout peer.key -out of-{root}.pem"))?;
        }
        Ok(folder)
    }

    fn openssl(&self, arguments: &str) -> Result<Output> {
        Ok(Command::new("openssl").current_dir(&self.0).args(arguments.split_whitespace()).output()?)
    }

    fn text(&self, arguments: &str) -> Result<String> {
        let output = self.openssl(arguments)?;
        ensure!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Returns whether tidings trusts each root with this file, unless it refuses the file, and whether OpenSSL does.
    fn verdicts(&self, text: &str, purpose: Purpose) -> Result<(Option<[bool; 2]>, [bool; 2])> {
        let file = self.0.path().join("authorities.pem");
        fs::write(&file, text)?;
        let trusted = authorities_in(&file, &[purpose]).ok();
        let purpose = if matches!(purpose, Purpose::Server) { "sslserver" } else { "sslclient" };

        let (mut ours, mut theirs) = ([false; 2], [false; 2]);
        for (index, root) in ["one", "two"].into_iter().enumerate() {
            let der = self.openssl(&format!("x509 -in {root}.pem -outform DER"))?.stdout;
            ours[index] = trusted.iter().flatten().any(|it| **it == *der);
            let verify =
                format!("verify -no-CApath -no-CAstore -CAfile authorities.pem -purpose {purpose} of-{root}.pem");
            theirs[index] = self.openssl(&verify)?.status.success();
        }
        Ok((trusted.map(|_| ours), theirs))
    }
}

#[test]
fn file_trusts_the_same_roots_in_openssl() -> Result<()> {
    let folder = Folder::new()?;
    let (one, two) = (folder.text("x509 -in one.pem")?, folder.text("x509 -in two.pem")?);
    let each_line = |prefix: &str| String::from_iter(one.lines().map(|line| format!("{prefix}{line}\n")));

    let mut forms =
        Vec::from(["", "#", "# ", "  #", ";", "-", "old ", "\u{feff}", "\n"].map(|it| format!("{it}{one}")));
    forms.extend([each_line("# "), each_line("> "), one.replace('\n', "\r\n"), one.replace('\n', " \n")]);
    forms.extend([format!("# after -----BEGIN CERTIFICATE-----\n{one}"), one.replace(" CERT", " X509 CERT")]);
    for options in [
        "-text",
        "-trustout",
        "-setalias ours",
        "-addtrust serverAuth",
        "-addtrust clientAuth -addtrust serverAuth",
        "-addtrust emailProtection",
        "-addtrust anyExtendedKeyUsage -addreject clientAuth",
        "-addreject serverAuth",
        "-addreject emailProtection",
        "-addreject anyExtendedKeyUsage -setalias ours",
    ] {
        forms.push(folder.text(&format!("x509 -in one.pem {options}"))?);
    }
    // Only these may be refused.
    let odd = [
        format!(" {one}"),
        each_line("\t"),
        format!("#\r{one}"),
        format!("#\n\u{feff}{one}"),
        one.replacen("-----\n", "----- # old\n", 1),
        one.replace('\n', " ") + "\n",
        one.replace("-----END", "#-----END"),
        folder.text("x509 -in of-one.pem -addreject anyExtendedKeyUsage")? + &one,
    ];

    for form in forms.iter().chain(&odd) {
        for text in [format!("{form}{two}"), format!("{two}{form}")] {
            for purpose in [Purpose::Server, Purpose::Client] {
                let (ours, theirs) = folder.verdicts(&text, purpose)?;
                let is_right = ours.map_or(odd.contains(form), |ours| ours == theirs);
                assert!(is_right, "{ours:?} here, {theirs:?} in OpenSSL, for {purpose:?}:\n{text}");
            }
        }
    }
    Ok(())
}
