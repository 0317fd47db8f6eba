//! TLS for HTTPS checks. It trusts only the check's own CA file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tidings_tokio::TlsError;
use tidings_tokio::internal::{Purpose, authorities_in, shown_path};
use tidings_tokio::rustls::client::Resumption;
use tidings_tokio::rustls::crypto::ring;
use tidings_tokio::rustls::pki_types::ServerName;
use tidings_tokio::rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::agent::checks::Https;
use crate::agent::writer::lock;

/// Clones share what they trust.
#[derive(Clone)]
pub(super) struct Connector {
    ca_file: PathBuf,
    server_name: Option<ServerName<'static>>,
    trust: Arc<Mutex<Trust>>,
    /// Held while the file is read, so that a disk that hangs occupies only one thread.
    reading: Arc<Semaphore>,
}

/// The contents of a CA file.
#[derive(Clone)]
struct Trust {
    roots: Arc<RootCertStore>,
    connector: TlsConnector,
}

impl PartialEq for Connector {
    fn eq(&self, other: &Connector) -> bool {
        self.trust().roots.roots == other.trust().roots.roots && self.server_name == other.server_name
    }
}

impl Connector {
    /// Reads the CA file. The error names the field, its value and the way out.
    pub(super) fn new(https: &Https) -> Result<Connector, String> {
        let parse_name = |name: &String| {
            ServerName::try_from(name.clone())
                .map_err(|_| format!("server_name is {name:?}: write a host name or an IP address, without a port"))
        };
        let server_name = https.server_name.as_ref().map(parse_name).transpose()?;

        let ca_file = https.ca_file.clone();
        let trust = Trust::read(&ca_file).map_err(|cause| {
            format!("ca_file is {}: {cause}; use a PEM file with the CA's certificate", shown_path(&ca_file))
        })?;
        Ok(Connector { ca_file, server_name, trust: Arc::new(trust.into()), reading: Arc::new(Semaphore::new(1)) })
    }

    /// Makes the handshake. The error is a reason to publish.
    pub(super) async fn connect(&self, host: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let name = self.server_name.clone().or_else(|| host.to_owned().try_into().ok());
        let name = name.ok_or("TLS: no certificate can name this host; set server_name")?;
        self.trust().connector.connect(name, stream).await.map_err(|error| format!("TLS: {}", reason(&error)))
    }

    /// Reads the CA file again, and returns whether it has changed. After an error, the former CAs stay.
    ///
    /// Call it only after a failed handshake: a service may keep its old certificate long after the files were renewed.
    pub(super) async fn renew(&self) -> Result<bool, String> {
        let permit = Arc::clone(&self.reading).try_acquire_owned().map_err(|_| "the disk does not answer")?;
        let ca_file = self.ca_file.clone();
        let read = spawn_blocking(move || {
            let _permit = permit;
            Trust::read(&ca_file)
        });
        let new = read.await.map_err(|error| error.to_string())??;

        let mut trust = lock(&self.trust);
        let has_changed = trust.roots.roots != new.roots.roots;
        *trust = new;
        Ok(has_changed)
    }

    fn trust(&self) -> Trust {
        lock(&self.trust).clone()
    }
}

impl Trust {
    fn read(ca_file: &Path) -> Result<Trust, String> {
        let certificates = authorities_in(ca_file, &[Purpose::Server]).map_err(|error| match error {
            TlsError::File { source, .. } => source.to_string(),
            TlsError::InvalidPem { fault, .. } => format!("it {fault}"),
            _ => "it holds no certificate".to_owned(),
        })?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates);
        if roots.is_empty() {
            return Err("it holds no certificate".to_owned());
        }

        let roots = Arc::new(roots);
        #[allow(deprecated, reason = "rustls deprecates ring because it has no post-quantum algorithms")]
        let mut config = ClientConfig::builder_with_provider(ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(Arc::clone(&roots))
            .with_no_client_auth();
        // A resumed session would hide that the certificate has expired.
        config.resumption = Resumption::disabled();
        Ok(Trust { roots, connector: Arc::new(config).into() })
    }
}

/// rustls quotes the present time in some errors. As a reason, that would cause gossip after every probe.
fn reason(error: &io::Error) -> String {
    use CertificateError::{
        BadSignature, ExpiredContext, NotValidForNameContext, NotValidYetContext, Other, UnknownIssuer,
    };

    let Some(Error::InvalidCertificate(invalid)) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
        return error.to_string();
    };
    match invalid {
        ExpiredContext { .. } => "the certificate has expired".to_owned(),
        NotValidYetContext { .. } => "the certificate is not valid yet".to_owned(),
        NotValidForNameContext { presented, .. } if presented.is_empty() => {
            "the certificate names no host; make it again with a subjectAltName".to_owned()
        }
        NotValidForNameContext { .. } => "the certificate is for another name; set server_name".to_owned(),
        // rustls has no variant for this error of webpki.
        Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            "the certificate is a CA's; make it again with -addext basicConstraints=critical,CA:FALSE".to_owned()
        }
        // A recreated CA often keeps its name, so the mismatch shows up as a bad signature.
        UnknownIssuer | BadSignature => "no CA in ca_file has issued the certificate".to_owned(),
        _ => error.to_string(),
    }
}
