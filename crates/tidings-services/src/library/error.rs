//! Why a service cannot be offered or found.

use std::fmt;

use tidings_driver::WriteError;

/// Why a call on [`Services`](crate::Services) or an [`Offer`](crate::Offer) has failed. Nothing has changed.
///
/// Each text names the value, and what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServiceError {
    /// The service's name is invalid.
    Name(String),
    /// The instance's id is invalid.
    Id(String),
    /// Other members could not call the address.
    Address(String),
    /// The node offers this instance already, or the program has set the service's keys itself.
    Taken(String),
    /// The service has too many instances on this node, or their list exceeds a limit of the node.
    TooMany(String),
    /// The node has refused a key, or has stopped.
    Write(WriteError),
}

impl fmt::Display for ServiceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use ServiceError::{Address, Id, Name, Taken, TooMany, Write};
        match self {
            Name(text) | Id(text) | Address(text) | Taken(text) | TooMany(text) => f.write_str(text),
            Write(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for ServiceError {}
