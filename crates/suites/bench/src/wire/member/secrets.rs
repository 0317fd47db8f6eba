//! The key and certificates of a benchmark cluster. They protect only test values in an isolated namespace.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use tidings_conformance::certificates::{Authority, Files};
use tidings_tokio::Tls;
use tidings_tokio::rustls::client::Resumption;
use tidings_tokio::rustls::crypto::ring;
use tidings_tokio::rustls::pki_types::pem::PemObject as _;
use tidings_tokio::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tidings_tokio::rustls::server::WebPkiClientVerifier;
use tidings_tokio::rustls::{ClientConfig, RootCertStore, ServerConfig};

/// The shared key. kinship nodes get it directly, and tidings nodes from a file.
pub(super) const KEY: [u8; 32] = *b"wire: this key protects nothing!";
/// The domain of the wildcard certificate that all nodes share.
const DOMAIN: &str = "nodes.example";

/// The key and certificate files that nodes read at start-up. Deleted on drop.
#[derive(Debug)]
pub(super) struct Secrets(Files);

impl Secrets {
    pub(super) fn new() -> Result<Secrets> {
        let authority = Authority::new("wire");
        let files = Files::new(&authority.certify(&[&format!("*.{DOMAIN}")]), &[&authority]);
        let path = key_file(&files.path(""));
        let digits: String = KEY.iter().map(|byte| format!("{byte:02x}")).collect();
        fs::write(&path, digits).with_context(|| format!("cannot write {}", path.display()))?;
        #[cfg(unix)]
        fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
        Ok(Secrets(files))
    }

    /// Returns the folder that holds the files.
    pub(super) fn folder(&self) -> PathBuf {
        self.0.path("")
    }
}

pub(super) fn key_file(folder: &Path) -> PathBuf {
    folder.join("cluster.key")
}

/// Returns the TLS settings and the TLS name of the node `name`.
pub(super) fn tls(folder: &Path, name: &str, resumes: bool) -> Result<(Tls, String)> {
    let [certificates, key, authorities] =
        ["certificates.pem", "key.pem", "authorities.pem"].map(|name| folder.join(name));
    let tls = if resumes {
        Tls::from_pem_files(certificates, key, authorities)
    } else {
        without_sessions(&certificates, &key, &authorities)?
    };
    // Seeds are given by IP address, which the certificate does not cover, so set a default server name.
    Ok((tls.default_server_name(format!("seed.{DOMAIN}")), format!("{name}.{DOMAIN}")))
}

/// Builds mutual TLS settings without session resumption, so that every connection needs a full handshake.
fn without_sessions(certificates: &Path, key: &Path, authorities: &Path) -> Result<Tls> {
    let chain = vec![CertificateDer::from_pem_file(certificates)?];
    let key = PrivateKeyDer::from_pem_file(key)?;
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(authorities)?)?;
    #[allow(deprecated, reason = "the same provider as the nodes that resume sessions")]
    let provider = Arc::new(ring::default_provider());
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone().into(), provider.clone()).build()?;
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier);
    let mut server = server.with_single_cert(chain.clone(), key.clone_key())?;
    server.send_tls13_tickets = 1;
    let mut client = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)?;
    client.resumption = Resumption::disabled();
    Ok(Tls::from_configs(server.into(), client.into()))
}
