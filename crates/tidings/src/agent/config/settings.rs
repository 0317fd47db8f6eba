//! The agent's settings.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidings_tokio::Address;
use tidings_tokio::internal::settings::Values;

use super::dns::DnsSettings;
use crate::agent::checks::Check;
use crate::agent::server::Patience;

/// All settings of an agent.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The settings that the library has too.
    // The driver hides this type, so rustdoc cannot link to it.
    #[doc(hidden)]
    pub(crate) node: Values,
    /// Whether `cluster_id` was given, even if as the default.
    pub(crate) has_cluster_id: bool,
    pub(crate) checks: Vec<Check>,
    pub(crate) service_hold: Duration,
    pub(crate) remembers_services: bool,
    /// `None` stands for the default directory. See [`has_data_dir`](Settings::has_data_dir).
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) http: HttpSettings,
    pub(crate) dns: DnsSettings,
    pub(crate) log: LogSettings,
}

impl Settings {
    /// Returns `false` for `data_dir = "none"`, which is the default of a build without data directories.
    pub(crate) fn has_data_dir(&self) -> bool {
        self.data_dir.as_ref().map_or(cfg!(feature = "data-dir"), |path| !path.as_os_str().eq_ignore_ascii_case("none"))
    }

    /// Returns the data directory, unless it is the default one or none.
    pub(crate) fn named_data_dir(&self) -> Option<&Path> {
        self.data_dir.as_deref().filter(|_| self.has_data_dir())
    }

    pub(crate) fn has_credentials(&self) -> bool {
        self.node.key_file.is_some() || self.node.tls.certificates.is_some()
    }

    /// Lets the other settings be checked without a key or certificates.
    pub(crate) fn excuse_credentials(&mut self) {
        (self.node.options.allows_plaintext, self.has_cluster_id) = (true, true);
    }

    /// Leaves out the file of the node's setting `name`. An incomplete set of TLS files stays, because that is an error
    /// on every machine.
    pub(crate) fn skip_file(&mut self, name: &str) {
        let tls = &mut self.node.tls;
        if name == "key_file" {
            self.node.key_file = None;
        } else if tls.certificates.is_some() && tls.key.is_some() && tls.authorities.is_some() {
            (tls.certificates, tls.key, tls.authorities) = (None, None, None);
        }
    }
}

/// Settings of the HTTP API.
#[derive(Clone, Debug)]
pub(crate) struct HttpSettings {
    /// The address to listen on. `None` disables the API.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) read_token_file: Option<PathBuf>,
    pub(crate) allows_anonymous: bool,
    pub(crate) announce: bool,
    pub(crate) max_connections: usize,
    pub(crate) max_streams: usize,
    pub(crate) read_timeout: Duration,
    pub(crate) write_timeout: Duration,
}

impl HttpSettings {
    pub(crate) const fn patience(&self) -> Patience {
        let HttpSettings { max_connections, read_timeout, write_timeout, .. } = *self;
        Patience { max_connections, read_timeout, write_timeout }
    }
}

/// Settings of the log on stderr.
#[derive(Clone, Debug)]
pub(crate) struct LogSettings {
    pub(crate) format: LogFormat,
    pub(crate) filter: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

impl fmt::Display for LogFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LogFormat::Text => "text",
            LogFormat::Json => "json",
        })
    }
}

impl Default for Settings {
    fn default() -> Settings {
        // These are the only defaults of a node in which the agent differs from the library.
        let mut node = Values::default();
        node.listen = Address::new(node.listen.host(), 7000);
        node.tls.is_watched = true;
        node.protocol.fetch_ended_within = Duration::from_hours(1);

        let second = Duration::from_secs(1);
        Settings {
            node,
            has_cluster_id: false,
            checks: Vec::new(),
            service_hold: 3_600 * second,
            remembers_services: true,
            data_dir: None,
            http: HttpSettings {
                listen: None,
                token_file: None,
                read_token_file: None,
                allows_anonymous: false,
                announce: false,
                max_connections: 2_048,
                max_streams: tidings_http::internal::DEFAULT_MAX_STREAMS,
                read_timeout: 30 * second,
                write_timeout: 30 * second,
            },
            dns: DnsSettings::default(),
            log: LogSettings { format: LogFormat::Text, filter: "info".to_string() },
        }
    }
}
