//! The encryption between agents, and the key or certificate files that it needs.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, Result, ensure};
use rcgen::KeyPair;
use tidings_conformance::certificates::{Authority, Files};
use tidings_harness::Program;

use crate::linux::network::DOMAIN;
use crate::linux::tool;

/// How connections between agents are encrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Encryption {
    /// No encryption
    #[default]
    None,
    /// A key that all agents share
    Key,
    /// A certificate for each agent
    Tls,
    /// The same with RSA keys, which make long handshakes; needs openssl
    Rsa,
}

/// The key or certificate files of one cluster, deleted on drop.
#[derive(Debug)]
pub(crate) enum Secrets {
    None,
    Key(KeyFile),
    Tls { authority: Box<Authority>, rsa_key: Option<Box<KeyPair>>, files: Vec<Files> },
}

#[derive(Debug)]
pub(crate) struct KeyFile(PathBuf);

impl Secrets {
    /// Creates the key or the certificate authority that all agents share.
    pub(crate) fn new(encryption: Encryption, program: &Program) -> Result<Secrets> {
        Ok(match encryption {
            Encryption::None => Secrets::None,
            Encryption::Key => Secrets::Key(KeyFile::new(program)?),
            Encryption::Tls => {
                Secrets::Tls { authority: Authority::new("hosts").into(), rsa_key: None, files: Vec::new() }
            }
            Encryption::Rsa => Secrets::Tls {
                authority: Authority::with_key("hosts", new_rsa_key()?).into(),
                rsa_key: Some(new_rsa_key()?.into()),
                files: Vec::new(),
            },
        })
    }

    /// Returns the encryption flags for the agent `name` at address `host`. For TLS, also issues its certificate.
    pub(crate) fn flags(&mut self, name: &str, host: &str) -> Vec<String> {
        let file = |flag: &str, path: PathBuf| [flag.to_owned(), path.display().to_string()];
        match self {
            Secrets::None => Vec::new(),
            Secrets::Key(KeyFile(path)) => file("--key-file", path.clone()).to_vec(),
            Secrets::Tls { authority, rsa_key, files } => {
                let tls_name = format!("{name}.example");
                let names = [&tls_name, host, DOMAIN];
                let identity = match rsa_key {
                    Some(key) => authority.certify_key(&names, key),
                    None => authority.certify(&names),
                };
                let new = Files::new(&identity, &[authority]);

                let mut flags = vec!["--tls-name".to_owned(), tls_name];
                flags.extend(file("--tls-certificates", new.path("certificates.pem")));
                flags.extend(file("--tls-key", new.path("key.pem")));
                flags.extend(file("--tls-authorities", new.path("authorities.pem")));
                files.push(new);
                flags
            }
        }
    }
}

/// ring can sign with an RSA key, but not generate one.
fn new_rsa_key() -> Result<KeyPair> {
    let arguments = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:3072"];
    Ok(KeyPair::from_pem(&tool::run(tool::command("openssl").args(arguments), "")?)?)
}

impl KeyFile {
    fn new(program: &Program) -> Result<KeyFile> {
        static CREATED: AtomicU32 = AtomicU32::new(0);

        let name = format!("tidings-faults-{}-{}.key", std::process::id(), CREATED.fetch_add(1, Ordering::Relaxed));
        let file = KeyFile(std::env::temp_dir().join(name));
        let _ = std::fs::remove_file(&file.0);
        let status = std::process::Command::new(program.path()).arg("keygen").arg(&file.0).status();
        ensure!(status.context("tidings keygen")?.success(), "tidings keygen made no key");
        Ok(file)
    }
}

impl Drop for KeyFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}
