//! TLS settings.

mod certificate;
mod check;
mod coalescing;
mod configs;
mod endpoint;
mod network;
mod peer_authorities;
mod peer_chain;
pub(crate) mod pem;
mod sessions;
#[cfg(test)]
mod tests;
pub(crate) mod trust;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::{ClientConfig, ServerConfig};

pub(crate) use endpoint::Endpoint;
pub(crate) use peer_chain::PeerChain;

use configs::PemFiles;
use sessions::ClientSessions;

use crate::notices::Topic;

/// A node's certificate, and how it verifies its peers; see [`Builder::tls`](crate::Builder::tls).
///
/// By default TLS is mutual: both sides of a connection present a certificate and verify the other's. Each node needs
/// a [`tls_name`](crate::Builder::tls_name), a DNS name or an IP address among the subject alternative names of its
/// certificate. A peer can only send packets as a node whose `tls_name` its certificate contains. Nodes both dial and
/// accept connections, so an extended key usage must permit server and client authentication. The certificate must not
/// be that of a certificate authority (`CA:TRUE`).
///
/// When it dials a node, this node expects a certificate for the other's `tls_name`. If that is unknown, it expects
/// the [`default_server_name`](Tls::default_server_name), or else the host that it dials.
///
/// TLS authenticates connections, not the data that members relay. Members of a cluster must trust each other.
#[derive(Clone)]
#[must_use = "TLS settings do nothing until they are passed to a builder"]
pub struct Tls {
    source: Source,
    default_server_name: Option<String>,
    pub(crate) server_auth_only: bool,
    is_watched: bool,
}

#[derive(Clone)]
enum Source {
    Files(PemFiles),
    Configs(Configs),
}

/// The rustls configurations for both sides of a connection.
#[derive(Clone)]
struct Configs {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    /// The client's session caches. `None` if the user supplied the configurations, which then control resumption.
    client_sessions: Option<Arc<ClientSessions>>,
}

impl Tls {
    /// Uses PEM files: this node's certificate followed by any intermediate certificates, its private key, and the
    /// certificates of the trusted CAs. The files are read when the node starts, and again by
    /// [`Cluster::reload_tls`](crate::Cluster::reload_tls). A certificate that peers would reject is an error, after
    /// which a running node keeps its current certificates. On Unix, so is a world-readable private key, unless
    /// [`allow_world_readable_key`](crate::Builder::allow_world_readable_key) is set.
    ///
    /// Connections use TLS 1.2 or 1.3, with the cryptography provider that the process has installed, or else ring.
    /// Two nodes that meet again resume their session and exchange no certificates. All sessions end with
    /// [`Cluster::reload_tls`](crate::Cluster::reload_tls), and when any peer's certificate expires.
    pub fn from_pem_files(
        certificates: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
        authorities: impl Into<PathBuf>,
    ) -> Tls {
        let certificates = certificates.into();
        let key = key.into();
        let authorities = authorities.into();
        Tls::new(Source::Files(PemFiles { certificates, key, authorities, allows_world_readable_key: false }))
    }

    /// Uses your own rustls configurations, for example to check revocation lists, keep keys in hardware, or supply a
    /// custom verifier. The node accepts what these configurations accept. It still requires each peer to present a
    /// certificate and to use only the names in it, unless [`server_auth_only`](Tls::server_auth_only) is set.
    ///
    /// The client configuration needs a client certificate. If you enable session resumption, resumed sessions do not
    /// verify certificates again. To renew certificates, use a rustls certificate resolver.
    pub fn from_configs(server: Arc<ServerConfig>, client: Arc<ClientConfig>) -> Tls {
        Tls::new(Source::Configs(Configs { server, client, client_sessions: None }))
    }

    fn new(source: Source) -> Tls {
        Tls { source, default_server_name: None, server_auth_only: false, is_watched: false }
    }

    pub(crate) fn allow_world_readable_key(mut self, is_allowed: bool) -> Tls {
        if let Source::Files(files) = &mut self.source {
            files.allows_world_readable_key = is_allowed;
        }
        self
    }

    /// Sets whether the node loads its PEM files by itself, within about 3 s of a change. This also works if a symbolic
    /// link on their path is swapped, as Kubernetes does. Default: off.
    ///
    /// The checks of [`Cluster::reload_tls`](crate::Cluster::reload_tls) apply. While they fail, for example because
    /// the key is not written yet or a member is a step behind, the node keeps its certificates and tries again. It logs
    /// a warning after a few seconds. This has no effect on [`from_configs`](Tls::from_configs).
    pub fn watch(mut self, is_on: bool) -> Tls {
        self.is_watched = is_on;
        self
    }

    /// Sets the name that this node expects in the certificate of a node whose `tls_name` it does not know yet, such
    /// as a seed: a DNS name or an IP address. Default: the host that it dials.
    pub fn default_server_name(mut self, name: impl Into<String>) -> Tls {
        self.default_server_name = Some(name.into());
        self
    }

    /// Requires a certificate only from the side that is dialled, as some aiocluster clusters do.
    ///
    /// Traffic is then encrypted, and the dialling node knows that it has reached a member. But anyone can dial a
    /// node and claim to be any member. One check remains: if a peer does present a certificate, the certificate must
    /// contain the peer's `tls_name`, if it has one.
    pub fn server_auth_only(mut self) -> Tls {
        self.server_auth_only = true;
        self
    }
}

/// Omits the private key.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source: &dyn fmt::Debug = match &self.source {
            Source::Files(files) => files,
            Source::Configs(_) => &"rustls configurations",
        };
        f.debug_struct("Tls")
            .field("source", source)
            .field("default_server_name", &self.default_server_name)
            .field("server_auth_only", &self.server_auth_only)
            .field("watch", &self.is_watched)
            .finish()
    }
}

pub(crate) const EXPIRY: Topic =
    Topic { code: "certificate-expiry", advice: "renew it, or set this machine's clock if that is wrong" };

/// Why the files are read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReloadCause {
    Asked,
    /// The user accepts that members are cut off.
    Forced,
    /// The files have changed. After a failure, they are tried again.
    Changed,
}
