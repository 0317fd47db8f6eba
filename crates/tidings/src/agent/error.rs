//! Errors that stop the agent.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use tidings_tokio::StartError;

use super::config::ConfigError;
use super::data_dir::OpenError;
use crate::generated_token::Nowhere;

#[derive(Debug)]
pub(crate) enum AgentError {
    Config(ConfigError),
    LogFilter(String),
    Log(io::Error),
    Signals(io::Error),
    Http {
        address: SocketAddr,
        source: io::Error,
    },
    Token(Nowhere),
    #[cfg(feature = "dns")]
    Dns {
        address: SocketAddr,
        source: io::Error,
    },
    DataDir(OpenError),
    /// The system refuses a thread for the data directory.
    Thread(io::Error),
    Start(Box<StartError>),
    Output(io::Error),
}

impl AgentError {
    /// Returns whether the error is caused by invalid settings rather than by the system.
    pub(crate) fn is_usage(&self) -> bool {
        match self {
            AgentError::Config(_) | AgentError::LogFilter(_) => true,
            AgentError::Start(source) => match **source {
                StartError::AdvertiseUnspecified { .. } | StartError::Advertise(_) | StartError::Plaintext(_) => true,
                #[cfg(feature = "tls")]
                StartError::Tls(_) => true,
                #[cfg(feature = "key")]
                StartError::Key(_) => true,
                _ => false,
            },
            _ => false,
        }
    }
}

impl From<ConfigError> for AgentError {
    fn from(error: ConfigError) -> AgentError {
        AgentError::Config(error)
    }
}

impl fmt::Display for AgentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AgentError::Config(error) => error.fmt(f),
            AgentError::LogFilter(error) => {
                write!(
                    f,
                    "log.filter: {error}; write a level or targets, such as debug or tidings_driver=debug,info, in --log-filter, \
                     TIDINGS_LOG_FILTER, RUST_LOG or the file"
                )
            }
            AgentError::Log(error) => write!(f, "cannot write a log to stderr: {error}"),
            AgentError::Signals(error) => write!(f, "cannot listen for signals: {error}"),
            AgentError::Http { address, source } => {
                write!(
                    f,
                    "--http: cannot listen on {address} ({source}); use a free port, or port 0 to get any free port"
                )
            }
            AgentError::Token(error) => error.fmt(f),
            #[cfg(feature = "dns")]
            AgentError::Dns { address, source } => {
                write!(f, "--dns: cannot listen on {address} ({source}); use a free port above 1023, such as 8600")
            }
            AgentError::DataDir(error) => error.fmt(f),
            AgentError::Thread(error) => {
                write!(f, "cannot start the thread that writes data_dir: {error}; raise the limit on threads")
            }
            AgentError::Start(source) => write!(f, "the node did not start: {source}"),
            AgentError::Output(error) => write!(f, "cannot write to the output: {error}"),
        }
    }
}

impl std::error::Error for AgentError {}
