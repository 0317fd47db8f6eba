//! Errors from starting a node.

use std::error::Error;
use std::fmt;
use std::io;

use tidings_core::{Address, ConfigError, ParseAddressError, SetError};

use crate::error::advertise::{AdvertiseError, OTHER_FORMS};
use crate::error::plaintext::PlaintextError;

/// Why [`Builder::start`](crate::Builder::start) failed.
///
/// After an error nothing is running and no port is held.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// `start` was awaited outside the async runtime that the node needs.
    Runtime(io::Error),
    /// An address is not of the form `host:port`.
    Address {
        /// The builder's method.
        field: &'static str,
        /// The invalid text and the expected form.
        source: ParseAddressError,
    },
    /// The host given to `listen` has no address.
    Resolve {
        /// The address given to `listen`.
        address: Address,
        /// The resolver's error.
        source: io::Error,
    },
    /// None of the host's addresses could be bound.
    Listen {
        /// The address given to `listen`.
        address: Address,
        /// The system's error for the last address tried.
        source: io::Error,
    },
    /// [`Transport::Udp`](crate::Transport::Udp) is set, but the UDP socket cannot be bound or the node uses TLS.
    Datagrams {
        /// The address given to `listen`, with the port that the node would use.
        address: Address,
        /// The system's error.
        source: io::Error,
    },
    /// The advertised address is `0.0.0.0` or `::`, which other nodes cannot dial. It comes from `advertise`, or from
    /// `listen` if `advertise` is not set.
    AdvertiseUnspecified {
        /// The rejected address.
        address: Address,
    },
    /// The node cannot choose an address to advertise.
    Advertise(AdvertiseError),
    /// The node would leave loopback without a key or certificates.
    Plaintext(PlaintextError),
    /// The TLS settings are invalid.
    #[cfg(feature = "tls-no-provider")]
    Tls(crate::error::tls::TlsError),
    /// The encryption keys or their file are invalid.
    #[cfg(feature = "key")]
    Key(crate::error::key::KeyError),
    /// A protocol setting is out of range.
    Config(ConfigError),
    /// A setting of the driver is out of range.
    Setting {
        /// The builder's method.
        field: &'static str,
        /// The rejected value.
        value: String,
        /// The allowed values.
        allowed: &'static str,
    },
    /// An initial key-value was rejected.
    KeyValue {
        /// The key.
        key: String,
        /// The reason.
        source: SetError,
    },
    /// The wall clock shows a time before 1970, so no generation can be derived from it.
    Clock,
    /// The recording could not be started.
    #[cfg(feature = "record")]
    Record {
        /// The path of the recording.
        path: std::path::PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The system provided no random seed.
    Random(io::Error),
    /// The system provided no thread for the hooks.
    Hooks(io::Error),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StartError::Runtime(error) => {
                write!(f, "start: called outside the node's async runtime ({error}); await start inside the runtime")
            }
            StartError::Address { field: "advertise", source } => write!(f, "advertise: {source}; {OTHER_FORMS}"),
            StartError::Address { field, source } => write!(f, "{field}: {source}"),
            StartError::Resolve { address, source } => write!(
                f,
                "listen: no address found for {address} ({source}); use an address of this machine, such as 127.0.0.1:7001"
            ),
            StartError::Listen { address, source } => {
                write!(
                    f,
                    "listen: cannot listen on {address} ({source}); use an address of this machine and a free port, or \
                     port 0 to get any free port"
                )?;
                if cfg!(target_os = "macos") && address.port() == 7000 && source.kind() == io::ErrorKind::AddrInUse {
                    f.write_str(
                        ". On macOS, AirPlay Receiver holds port 7000; you can turn it off in System Settings",
                    )?;
                }
                Ok(())
            }
            StartError::Datagrams { address, source } => {
                let free = if source.kind() == io::ErrorKind::AddrInUse { "free that UDP port, or " } else { "" };
                write!(f, "transport: udp cannot be used on {address} ({source}); {free}set transport to auto or tcp")
            }
            StartError::AdvertiseUnspecified { address } => write!(
                f,
                "advertise: other nodes cannot dial {address}; set advertise to auto, or to an address that they can \
                 reach, such as node1.example:7001"
            ),
            StartError::Advertise(error) => error.fmt(f),
            StartError::Plaintext(error) => error.fmt(f),
            #[cfg(feature = "tls-no-provider")]
            StartError::Tls(error) => error.fmt(f),
            #[cfg(feature = "key")]
            StartError::Key(error) => error.fmt(f),
            StartError::Config(error) => error.fmt(f),
            StartError::Setting { field, value, allowed } => write!(f, "{field}: {value} is not {allowed}"),
            StartError::KeyValue { key, source } => write!(f, "key_value: key {key:?}: {source}"),
            StartError::Clock => f.write_str(
                "generation: not set, and the wall clock shows a time before 1970; correct the clock, or set \
                 a generation higher than that of the node's last run",
            ),
            #[cfg(feature = "record")]
            StartError::Record { path, source } => write!(
                f,
                "record: cannot record to {} ({source}); use a path in an existing folder where this process can \
                 create files",
                crate::text::shown_path(path)
            ),
            StartError::Hooks(error) => write!(
                f,
                "the system provided no thread for the hooks ({error}); allow this process more threads, or read \
                 events with subscribe"
            ),
            StartError::Random(error) => {
                write!(
                    f,
                    "the system provided no random seed ({error}); check that this process can use its random source"
                )
            }
        }
    }
}

impl Error for StartError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match self {
            StartError::Address { source, .. } => Some(source),
            StartError::Resolve { source, .. }
            | StartError::Listen { source, .. }
            | StartError::Datagrams { source, .. } => Some(source),
            #[cfg(feature = "tls-no-provider")]
            StartError::Tls(error) => Some(error),
            #[cfg(feature = "key")]
            StartError::Key(error) => Some(error),
            StartError::Advertise(error) => Some(error),
            StartError::Config(error) => Some(error),
            StartError::KeyValue { source, .. } => Some(source),
            #[cfg(feature = "record")]
            StartError::Record { source, .. } => Some(source),
            StartError::Runtime(error) | StartError::Random(error) | StartError::Hooks(error) => Some(error),
            StartError::AdvertiseUnspecified { .. }
            | StartError::Plaintext(_)
            | StartError::Setting { .. }
            | StartError::Clock => None,
        }
    }
}

impl From<ConfigError> for StartError {
    fn from(error: ConfigError) -> StartError {
        StartError::Config(error)
    }
}

#[cfg(feature = "tls-no-provider")]
impl From<crate::error::tls::TlsError> for StartError {
    fn from(error: crate::error::tls::TlsError) -> StartError {
        StartError::Tls(error)
    }
}

#[cfg(feature = "key")]
impl From<crate::error::key::KeyError> for StartError {
    fn from(error: crate::error::key::KeyError) -> StartError {
        StartError::Key(error)
    }
}
