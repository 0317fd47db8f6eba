//! How an exchange ended.

use core::fmt;

/// How an exchange ended, as reported by the caller. For a failed dial, [`Contact::failure`](crate::Contact) keeps
/// the outcome. The `Display` form is a short description.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
#[non_exhaustive]
pub enum Outcome {
    /// The exchange ran to its end, and no packet was rejected.
    Done,
    /// The connection was refused: the host is up, but nothing listens on the port.
    Refused,
    /// A deadline passed. The node detects this itself.
    TimedOut,
    /// The connection broke, or the peer closed it too early.
    Failed,
    /// The host name could not be resolved, or has no address.
    Unresolved,
    /// There is no route to the address.
    Unreachable,
    /// The TLS handshake failed, or one side rejected the other's certificate.
    TlsRefused,
    /// The data was not a packet, or the node rejected it.
    Rejected,
    /// The address was not dialled, because it is this node's own, `dial_allowed` excludes it, or the node has to stay
    /// on loopback.
    Skipped,
    /// The caller cancelled the exchange, for example at a shutdown.
    Cancelled,
    /// This machine could not open a connection, for example because the process has no file descriptors left, or a
    /// firewall on it forbids the connection.
    NotOpened,
    /// The handshake with the encryption key failed, or one side rejected the other's key.
    KeyRefused,
}

impl Outcome {
    /// A stable word for programs, such as `refused` or `timed-out`. It is the serialised form too.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Outcome::Done => "done",
            Outcome::Refused => "refused",
            Outcome::TimedOut => "timed-out",
            Outcome::Failed => "failed",
            Outcome::Unresolved => "unresolved",
            Outcome::Unreachable => "unreachable",
            Outcome::TlsRefused => "tls-refused",
            Outcome::KeyRefused => "key-refused",
            Outcome::Rejected => "rejected",
            Outcome::Skipped => "skipped",
            Outcome::Cancelled => "cancelled",
            Outcome::NotOpened => "not-opened",
        }
    }

    /// Returns the outcome of a dial that failed with `error`. [`Endpoint::handle_failed`](crate::Endpoint::handle_failed)
    /// also takes it for a failed read or write.
    #[cfg(feature = "std")]
    #[must_use]
    pub fn from_io_error(error: &std::io::Error) -> Outcome {
        use std::io::ErrorKind;
        /// "Permission denied", on all Unix systems.
        const EACCES: i32 = 13;
        match error.kind() {
            ErrorKind::TimedOut => Outcome::TimedOut,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable | ErrorKind::NetworkDown => Outcome::Unreachable,
            ErrorKind::ConnectionRefused => Outcome::Refused,
            // Over IPv6, a firewall on the path rejects a connection with this error.
            ErrorKind::PermissionDenied if error.raw_os_error() == Some(EACCES) => Outcome::Unreachable,
            // Any other error is local, and the peer never saw the attempt.
            _ => Outcome::NotOpened,
        }
    }

    /// Returns whether the outcome suggests lost or late packets, as in a bad network. Returns `None` if it says
    /// nothing about the network, because all packets may have been delivered, or none was sent.
    pub(crate) fn shows_loss(self) -> Option<bool> {
        match self {
            Outcome::Done => Some(false),
            Outcome::TimedOut | Outcome::Failed | Outcome::TlsRefused | Outcome::KeyRefused | Outcome::Rejected => {
                Some(true)
            }
            Outcome::Refused
            | Outcome::Unresolved
            | Outcome::Unreachable
            | Outcome::Skipped
            | Outcome::Cancelled
            | Outcome::NotOpened => None,
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Outcome::Done => "done",
            Outcome::Refused => "connection refused",
            Outcome::TimedOut => "timed out",
            Outcome::Failed => "connection broken",
            Outcome::Unresolved => "host name not resolved",
            Outcome::Unreachable => "network unreachable",
            Outcome::TlsRefused => "refused over TLS",
            Outcome::KeyRefused => "encryption key refused",
            Outcome::Rejected => "answer rejected",
            Outcome::Skipped => "not dialled: own address, excluded by dial_allowed, or off loopback without a key",
            Outcome::Cancelled => "cancelled",
            Outcome::NotOpened => "this machine could not connect",
        })
    }
}
