//! Reads certificates and keys from PEM files.
//!
//! Operators check these files with OpenSSL, so a file never trusts a CA here that it does not trust there. Files that
//! OpenSSL cannot read at all, such as one that is indented throughout, are read if they have only one meaning.

mod sections;
mod trust;

use std::path::Path;

use pem::{Pem, PemError};
use rustls::pki_types::pem::{Error, PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

pub use self::trust::Purpose;
use super::certificate::is_self_issued;
use crate::error::tls::TlsError;
use crate::files::{decode_lossy, read_bytes};
use crate::text::is_secret_path;

/// The label of a certificate that OpenSSL's trust settings follow.
const WITH_TRUST: &str = "TRUSTED CERTIFICATE";
/// The standard label of a certificate, and the two others that OpenSSL writes.
const CERTIFICATE_LABELS: [&str; 3] = ["CERTIFICATE", "X509 CERTIFICATE", WITH_TRUST];

/// Reads the first private key from a PEM file.
pub(super) fn private_key_in(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = text_in(path)?;
    let sections = sections::find(&text).map_err(|fault| invalid(path, fault))?;
    if sections.iter().any(|it| it.starts_with("-----BEGIN ENCRYPTED PRIVATE KEY-----") || it.contains("4,ENCRYPTED")) {
        return Err(TlsError::EncryptedKey { path: path.to_owned() });
    }
    let key = decode(&sections, path)?.into_iter().find_map(|section| {
        PrivateKeyDer::from_pem(SectionKind::try_from(section.tag().as_bytes()).ok()?, section.into_contents())
    });
    key.ok_or_else(|| unreadable(path, Error::NoItemsFound))
}

/// Reads a chain of certificates from a PEM file.
pub(super) fn certificates_in(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    Ok(certificate_sections_in(path)?.iter().map(|section| trust::split(section.contents()).0).collect())
}

/// Reads the CAs from a PEM file. Leaves out those that the file does not trust for each of the `purposes`.
///
/// # Errors
///
/// Returns an error if the file cannot be read, is not valid PEM, or has no such CA.
pub fn authorities_in(path: &Path, purposes: &[Purpose]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let (mut trusted, mut distrusted) = (Vec::new(), Vec::new());
    for section in certificate_sections_in(path)? {
        let (certificate, settings) = trust::split(section.contents());
        match section.tag() != WITH_TRUST || trust::allows(settings, purposes) {
            true => trusted.push(certificate),
            false => distrusted.push(certificate),
        }
    }

    // A peer would bring such a certificate along, and rustls would accept it for its root's sake.
    if !distrusted.iter().all(is_self_issued) {
        let fault =
            "distrusts a certificate that is no root, which cannot be enforced; remove it, and replace its root";
        return Err(invalid(path, fault));
    }
    trusted.retain(|certificate| !distrusted.contains(certificate));
    if trusted.is_empty() {
        let fault = "has only CAs whose trust settings rule out TLS servers or clients; add another CA, or remove \
                     those settings with 'openssl x509 -clrtrust -clrreject'";
        return Err(invalid(path, fault));
    }
    Ok(trusted)
}

fn certificate_sections_in(path: &Path) -> Result<Vec<Pem>, TlsError> {
    let text = text_in(path)?;
    let mut sections = decode(&sections::find(&text).map_err(|fault| invalid(path, fault))?, path)?;
    sections.retain(|section| CERTIFICATE_LABELS.contains(&section.tag()));
    if sections.is_empty() {
        return Err(TlsError::NoCertificate { path: path.to_owned() });
    }
    Ok(sections)
}

fn text_in(path: &Path) -> Result<String, TlsError> {
    read_bytes(path).and_then(|bytes| decode_lossy(&bytes)).map_err(|error| unreadable(path, Error::Io(error)))
}

/// Builds the error for an unreadable file. Omits a path that looks like a private key, because `Debug` would print it.
fn unreadable(path: &Path, source: Error) -> TlsError {
    if is_secret_path(path) { TlsError::KeyAsPath } else { TlsError::File { path: path.to_owned(), source } }
}

fn invalid(path: &Path, fault: &'static str) -> TlsError {
    TlsError::InvalidPem { path: path.to_owned(), fault }
}

/// Decodes the sections of the file at `path`. The parser's own errors are not passed on, because they may quote a key.
fn decode(sections: &[&str], path: &Path) -> Result<Vec<Pem>, TlsError> {
    let fault = |error| match error {
        PemError::InvalidHeader(_) => "has an empty line between BEGIN and END; remove it",
        PemError::InvalidData(_) => "has text between BEGIN and END that is not base64; copy the file again",
        _ => sections::UNFINISHED,
    };
    sections.iter().map(|section| pem::parse(section).map_err(|error| invalid(path, fault(error)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::tests::{Saved, encodings, utf16};

    fn pem(label: &str, data: &str) -> String {
        format!("-----BEGIN {label}-----\n{data}\n-----END {label}-----\n")
    }

    #[test]
    fn pem_file_means_the_same_however_it_was_saved() {
        let (one, two) = (pem("CERTIFICATE", "AAAA\nAQ=="), pem("CERTIFICATE", "AgIC"));
        let key = pem("EC PARAMETERS", "BAQE") + &pem("EC PRIVATE KEY", "AwMD");
        let clean = format!("{one}{key}{two}");
        let texts = [
            clean.clone(),
            clean.replace('\n', "\r\n"),
            clean.replace('\n', "\r"),
            clean.replace('\n', " "),
            format!("    {}", clean.replace('\n', "\n    ")),
            format!("{}{key}\n\n{}", one.trim_end(), two.trim_end()),
            format!("{one}\u{feff}{key}\u{feff}{two}"),
            format!("# An authority -- of ours -----\n{one}----------\nsubject=/CN=two\n{two}{key}\0"),
            format!("# ENCRYPTED PRIVATE KEY\n{clean}"),
            format!("# The key is between -----BEGIN ENCRYPTED PRIVATE KEY----- and the next line.\n{clean}"),
            format!("# {}\n{clean}", pem("PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\n\nBQUF").replace('\n', "\n# ")),
            clean.replace(" CERTIFICATE", " X509 CERTIFICATE"),
            clean.replace(" CERTIFICATE", " TRUSTED CERTIFICATE"),
        ];
        let latin_1 = [b"subject=/CN=caf\xe9\n", clean.as_bytes()].concat();
        for bytes in texts.iter().flat_map(|text| encodings(text)).chain([latin_1]) {
            let (file, shown) = (Saved::new(&bytes), bytes.escape_ascii());
            let certificates = [vec![0, 0, 0, 1], vec![2, 2, 2]].map(CertificateDer::from);
            assert_eq!(certificates_in(&file.0).unwrap(), certificates, "{shown}");
            assert_eq!(private_key_in(&file.0).unwrap(), PrivateKeyDer::Sec1(vec![3, 3, 3].into()), "{shown}");
        }
    }

    #[test]
    fn damaged_pem_file_is_refused_with_its_cause_and_without_its_content() {
        let good = pem("CERTIFICATE", "AAAA") + &pem("PRIVATE KEY", "AAAA");
        let last = pem("PRIVATE KEY", "c2VjcmV0\nc2VjcmV0");
        let after_good = |damaged: &str| format!("{good}{damaged}").into_bytes();
        for (bytes, cause) in [
            (after_good(&last[..40]), "without a matching END"),
            (after_good(&last.replacen("KEY-----", "KEY", 1).repeat(2)), "without a matching END"),
            (after_good(&last.replace('\n', "\n\n")), "an empty line"),
            (after_good(&last.replace('\n', "\\n")), "\\n in place of line breaks"),
            (after_good(&last.replace('\n', "\n> ")), "not base64"),
            (utf16(&good), "save it as UTF-8"),
            (vec![0x30, 0x82, 0, 1, 5], "convert it from DER"),
            ([utf16(&format!("\u{feff}{good}")), b"odd".into()].concat(), "line 7 is not UTF-16LE"),
        ] {
            let file = Saved::new(bytes);
            for error in [certificates_in(&file.0).unwrap_err(), private_key_in(&file.0).unwrap_err()] {
                assert!(error.to_string().contains(cause), "{cause}: {error}");
                assert!(!format!("{error} {error:?}").contains("c2Vj"), "{error:?}");
            }
        }
    }

    #[test]
    fn certificate_that_is_commented_out_is_ignored() {
        let (old, new) = (pem("CERTIFICATE", "AQEB"), pem("CERTIFICATE", "AgIC"));
        let whole = format!("# {}\n", old.trim_end().replace('\n', "\n# "));
        for comment in [whole, format!("#{old}"), format!("  # {old}"), format!("old: {old}"), format!("-{old}")] {
            let (first, last) = (format!("{comment}{new}"), format!("{new}{comment}"));
            for text in [first.replace('\n', "\r"), last.replace('\n', " "), first, last] {
                let found = authorities_in(&Saved::new(&text).0, &[Purpose::Server]).unwrap();
                assert_eq!(found, [CertificateDer::from(vec![2, 2, 2])], "{text}");
            }
        }
    }

    #[test]
    fn rejected_root_is_left_out_and_rejected_intermediate_is_refused() {
        // What `openssl x509 -addreject anyExtendedKeyUsage` appends.
        const REJECTED: [u8; 10] = [0x30, 8, 0xa0, 6, 6, 4, 0x55, 0x1d, 0x25, 0];

        let key = rcgen::KeyPair::generate().unwrap();
        let named = |name: &str| {
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            params
        };
        let [old, new] = ["old", "new"].map(|name| named(name).self_signed(&key).unwrap());
        let intermediate = named("issuing").signed_by(&key, &rcgen::Issuer::new(named("new"), &key)).unwrap();
        let marked = |it: &rcgen::Certificate, settings: &[u8]| {
            pem::encode(&Pem::new(WITH_TRUST, [it.der(), settings].concat()))
        };
        let read = |text: String| authorities_in(&Saved::new(text).0, &[Purpose::Server]).map_err(|it| it.to_string());

        assert_eq!(read(marked(&old, &[0x30, 0])).unwrap(), [old.der().clone()]);
        assert_eq!(read(marked(&old, &REJECTED) + &new.pem() + &old.pem()).unwrap(), [new.der().clone()]);
        assert!(read(marked(&old, &REJECTED)).unwrap_err().contains("trust settings rule out"));
        assert!(read(marked(&intermediate, &REJECTED) + &new.pem()).unwrap_err().contains("is no root"));
    }

    #[test]
    fn file_of_which_openssl_would_read_only_a_part_is_refused() {
        let (one, two) = (pem("CERTIFICATE", "AQEB"), pem("CERTIFICATE", "AgIC"));
        for odd in [format!("  {one}"), format!("#\r{one}"), format!("#\n\u{feff}{one}"), one.replacen('\n', " ", 1)] {
            for text in [format!("{odd}{two}"), format!("{two}{odd}")] {
                let error = certificates_in(&Saved::new(&text).0).unwrap_err().to_string();
                assert!(error.contains("which OpenSSL would skip"), "{text}: {error}");
            }
        }
    }

    #[test]
    fn password_protected_key_is_recognized() {
        let with_headers = pem("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA");
        for text in [pem("ENCRYPTED PRIVATE KEY", "AAAA"), with_headers.replace('\n', "\r\n  "), with_headers] {
            std::assert_matches!(private_key_in(&Saved::new(&text).0), Err(TlsError::EncryptedKey { .. }), "{text}");
        }
    }
}
