//! The driver's own settings that are plain values, with their defaults.

use std::time::Duration;

use tidings_core::EndpointConfig;

use crate::error::start::StartError;
use crate::transport::Transport;

const MAX_TIMEOUT: Duration = Duration::from_secs(86_400);
const MAX_EVENT_BUFFER: usize = 1 << 24;

/// Each field is described at the method of [`Builder`](super::Builder) that sets it.
#[derive(Clone, Debug)]
pub struct Options {
    /// `None`: the wall clock.
    pub(crate) generation: Option<u64>,
    pub(crate) dials_from_listen: bool,
    pub(crate) transport: Transport,
    pub(crate) max_datagram_bytes: usize,
    pub(crate) resolve_interval: Duration,
    pub(crate) leave_timeout: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) event_buffer: usize,
    /// `None`: it follows from the limit of open files.
    pub(crate) max_streams: Option<usize>,
    pub(crate) tls_name: Option<String>,
    /// The agent also applies this to its token files.
    #[cfg(any(feature = "key", feature = "tls-no-provider", feature = "settings"))]
    pub allows_world_readable_key: bool,
    /// Whether the node may leave loopback without a key or certificates.
    pub allows_plaintext: bool,
}

impl Default for Options {
    fn default() -> Options {
        // The timeout that aiocluster uses for its hooks.
        let end_timeout = Duration::from_secs(5);
        Options {
            generation: None,
            dials_from_listen: true,
            transport: Transport::default(),
            max_datagram_bytes: EndpointConfig::DEFAULT_DATAGRAM_BYTES,
            // A typical TTL in a cluster's internal DNS.
            resolve_interval: Duration::from_secs(30),
            leave_timeout: end_timeout,
            shutdown_timeout: end_timeout,
            // The size of aiocluster's hook queue.
            event_buffer: 10_000,
            max_streams: None,
            tls_name: None,
            #[cfg(any(feature = "key", feature = "tls-no-provider", feature = "settings"))]
            allows_world_readable_key: false,
            allows_plaintext: false,
        }
    }
}

impl Options {
    pub(super) fn check(&self) -> Result<(), StartError> {
        let timeouts = [
            ("leave_timeout", self.leave_timeout),
            ("shutdown_timeout", self.shutdown_timeout),
            ("resolve_interval", self.resolve_interval),
        ];
        for (field, timeout) in timeouts {
            if timeout.is_zero() || timeout > MAX_TIMEOUT {
                let value = format!("{timeout:?}");
                return Err(StartError::Setting { field, value, allowed: "more than 0 s and at most one day" });
            }
        }

        if !(1..=MAX_EVENT_BUFFER).contains(&self.event_buffer) {
            let value = self.event_buffer.to_string();
            return Err(StartError::Setting { field: "event_buffer", value, allowed: "from 1 to 16777216 events" });
        }
        if !EndpointConfig::DATAGRAM_BYTES.contains(&self.max_datagram_bytes) {
            let value = self.max_datagram_bytes.to_string();
            return Err(StartError::Setting { field: "max_datagram_bytes", value, allowed: "from 256 to 65507 bytes" });
        }
        Ok(())
    }
}
