//! The agent's settings.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidings_tokio::internal::Advertise;
use tidings_tokio::{Address, Config, NodeId, Transport};

use super::dns::DnsSettings;
use super::preset::Preset;
use crate::agent::checks::Check;
use crate::agent::server::Patience;

/// All settings of an agent.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) listen: Address,
    // The driver hides this type, so rustdoc cannot link to it.
    #[doc(hidden)]
    pub(crate) advertise: Option<Advertise>,
    pub(crate) generation: Option<u64>,
    pub(crate) seeds: Vec<String>,
    pub(crate) dials_from_listen: bool,
    pub(crate) preset: Preset,
    pub(crate) transport: Transport,
    pub(crate) max_datagram_bytes: usize,
    pub(crate) detects_refusals: bool,
    /// The cluster key file, or `None` if the cluster has no key.
    pub(crate) key_file: Option<PathBuf>,
    pub(crate) allows_world_readable_key: bool,
    pub(crate) allows_plaintext: bool,
    /// Whether `protocol.cluster_id` was given, even if as the default.
    pub(crate) has_cluster_id: bool,
    pub(crate) key_values: Vec<(String, String)>,
    pub(crate) checks: Vec<Check>,
    pub(crate) service_hold: Duration,
    pub(crate) remembers_services: bool,
    /// `None` stands for the default directory. See [`has_data_dir`](Settings::has_data_dir).
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) has_shared_keys: bool,
    /// The protocol configuration. Its `node_id` and `seeds` are ignored.
    pub(crate) protocol: Config,
    pub(crate) resolve_interval: Duration,
    pub(crate) leave_timeout: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) event_buffer: usize,
    pub(crate) replication_interval: Duration,
    pub(crate) transfer_rate: usize,
    pub(crate) fetch_ended_within: Duration,
    pub(crate) reuses_connections: bool,
    pub(crate) tls: TlsSettings,
    pub(crate) http: HttpSettings,
    pub(crate) dns: DnsSettings,
    pub(crate) log: LogSettings,
}

impl Settings {
    /// Returns `false` for `data_dir = "none"`, which is the default of a build without data directories.
    pub(crate) fn has_data_dir(&self) -> bool {
        self.data_dir.as_ref().map_or(cfg!(feature = "data-dir"), |path| !path.as_os_str().eq_ignore_ascii_case("none"))
    }
}

/// Settings for TLS between nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct TlsSettings {
    pub(crate) certificates: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) authorities: Option<PathBuf>,
    pub(crate) name: Option<String>,
    pub(crate) default_server_name: Option<String>,
    pub(crate) server_auth_only: bool,
    pub(crate) is_watched: bool,
}

impl TlsSettings {
    /// Disables TLS by clearing its three file paths, but only if all three are set.
    pub(crate) fn without_files(&mut self) {
        if let TlsSettings { certificates: Some(_), key: Some(_), authorities: Some(_), .. } = self {
            (self.certificates, self.key, self.authorities) = (None, None, None);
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
        let listen = Address::new("127.0.0.1", 7000);
        let second = Duration::from_secs(1);
        Settings {
            name: String::new(),
            advertise: None,
            generation: None,
            seeds: Vec::new(),
            dials_from_listen: true,
            preset: Preset::Lan,
            transport: Transport::Auto,
            max_datagram_bytes: 1_200,
            detects_refusals: true,
            key_file: None,
            allows_world_readable_key: false,
            allows_plaintext: false,
            has_cluster_id: false,
            key_values: Vec::new(),
            checks: Vec::new(),
            service_hold: 3_600 * second,
            remembers_services: true,
            data_dir: None,
            has_shared_keys: false,
            protocol: Config::new(NodeId::new("", 0, listen.clone())),
            listen,
            resolve_interval: 30 * second,
            leave_timeout: 5 * second,
            shutdown_timeout: 5 * second,
            event_buffer: 10_000,
            replication_interval: second / 5,
            transfer_rate: 64 << 20,
            fetch_ended_within: 3_600 * second,
            reuses_connections: true,
            tls: TlsSettings { is_watched: true, ..TlsSettings::default() },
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
