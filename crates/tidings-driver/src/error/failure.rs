//! Why an exchange failed, and how the core and the counters classify that.

use std::fmt;
use std::fs::File;
use std::io;
use std::time::Duration;

use tidings_core::internal::Deadline;
use tidings_core::{DialError, LinkError, Outcome};

use crate::error::refusal::Refusal;
use crate::stats::history::ExchangeOutcome;

/// "Too many open files" in the system and in the process, on all Unix systems.
const NO_DESCRIPTORS: [i32; 2] = [23, 24];

/// Why an exchange failed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The host has no address, or the resolver failed.
    Unresolved(io::Error),
    /// No connection to any of the host's addresses succeeded.
    Unreached(io::Error),
    /// All of the host's addresses belong to this node.
    OnlyItself,
    /// `dial_allowed` excludes all of the host's addresses.
    NotAllowed,
    /// None of the host's addresses is on loopback, where the node has to stay.
    OffLoopback,
    /// A deadline passed before the resolver answered.
    LookupTimedOut,
    /// A deadline passed during connecting.
    ConnectTimedOut,
    /// A deadline passed after connecting.
    TimedOut { deadline: Deadline, after: Duration },
    /// The node no longer needs the connection.
    Superseded,
    /// The exchange has outlasted the key or certificate with which its connection was opened.
    Withdrawn,
    /// The dialler closed the connection before this CPU-starved node began the handshake.
    Abandoned,
    /// This process was paused, so its packet is out of date.
    Stale,
    /// One side refused the other over TLS.
    Tls(Refusal),
    /// The user's network refused a certificate, or gave a stream with an identity that this node cannot accept.
    Identity(String),
    /// The connection broke.
    Broken(io::Error),
    /// One side refused the other's key, or the peer did not send a packet.
    Link(LinkError),
}

impl Failure {
    /// Classifies the error of a name lookup. A resolver that is out of file descriptors often reports the name as
    /// unknown, so this also checks whether the process can open a file.
    pub(crate) fn of_lookup(error: io::Error) -> Failure {
        if lacks_descriptors(&error) {
            return Failure::Unreached(error);
        }
        match File::open("/dev/null") {
            Err(lack) if lacks_descriptors(&lack) => Failure::Unreached(lack),
            _ => Failure::Unresolved(error),
        }
    }

    /// Classifies the error of [`Network::connect`](crate::network::Network::connect), as its documentation says.
    pub(crate) fn of_dial(error: io::Error) -> Failure {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, InvalidData, Other, UnexpectedEof};
        match error.kind() {
            InvalidData => Failure::Identity(error.to_string()),
            ConnectionReset | ConnectionAborted | BrokenPipe | UnexpectedEof | Other => Failure::Broken(error),
            _ => Failure::Unreached(error),
        }
    }

    /// Returns whether the peer or its address may have caused the failure, as opposed to this node.
    pub(crate) fn concerns_peer(&self) -> bool {
        !matches!(self.reason(), Outcome::Cancelled | Outcome::NotOpened)
    }

    /// Returns whether the handshake with the encryption key has failed.
    pub(crate) fn concerns_key(&self) -> bool {
        self.reason() == Outcome::KeyRefused || matches!(self, Failure::Link(LinkError::HandshakeEnded))
    }

    /// The category under which the failure is counted and remembered.
    pub(crate) fn outcome(&self) -> ExchangeOutcome {
        match self {
            Failure::Unresolved(_) | Failure::Unreached(_) | Failure::LookupTimedOut | Failure::ConnectTimedOut => {
                ExchangeOutcome::Refused
            }
            Failure::OnlyItself | Failure::NotAllowed | Failure::OffLoopback => ExchangeOutcome::Skipped,
            Failure::TimedOut { .. } => ExchangeOutcome::TimedOut,
            Failure::Superseded | Failure::Withdrawn | Failure::Abandoned => ExchangeOutcome::Cancelled,
            // This includes a handshake that ended without an alert, as it does with a peer that has no TLS.
            Failure::Tls(_) | Failure::Identity(_) => ExchangeOutcome::TlsRefused,
            Failure::Broken(error) if error.kind() == io::ErrorKind::TimedOut => ExchangeOutcome::TimedOut,
            Failure::Stale | Failure::Broken(_) => ExchangeOutcome::Failed,
            Failure::Link(error) => match error.outcome() {
                Outcome::KeyRefused => ExchangeOutcome::KeyRefused,
                Outcome::Rejected => ExchangeOutcome::Rejected,
                _ => ExchangeOutcome::Failed,
            },
        }
    }

    /// Returns the outcome to report to the core, which stores it for the user.
    pub(crate) fn reason(&self) -> Outcome {
        match self {
            Failure::Unresolved(_) => Outcome::Unresolved,
            Failure::Unreached(error) => Outcome::from_io_error(error),
            Failure::OnlyItself | Failure::NotAllowed | Failure::OffLoopback => Outcome::Skipped,
            Failure::LookupTimedOut | Failure::ConnectTimedOut | Failure::TimedOut { .. } => Outcome::TimedOut,
            Failure::Superseded | Failure::Withdrawn | Failure::Abandoned => Outcome::Cancelled,
            // A node at its connection limit also closes without an alert, as does a proxy whose node is down.
            Failure::Tls(refusal) if refusal.is_silent() => Outcome::Failed,
            Failure::Tls(_) | Failure::Identity(_) => Outcome::TlsRefused,
            // The kernel has reached its limit for retransmissions.
            Failure::Broken(error) if error.kind() == io::ErrorKind::TimedOut => Outcome::TimedOut,
            Failure::Stale | Failure::Broken(_) => Outcome::Failed,
            Failure::Link(error) => error.outcome(),
        }
    }
}

fn lacks_descriptors(error: &io::Error) -> bool {
    cfg!(unix) && error.raw_os_error().is_some_and(|code| NO_DESCRIPTORS.contains(&code))
}

/// Formats the reason for a failed dial as one line that begins with the standard text of `outcome`.
pub(crate) fn describe_failure(outcome: Outcome, detail: &impl fmt::Display) -> String {
    let outcome = outcome.to_string();
    let detail = detail.to_string();
    let (kind, _) = outcome.split_once(':').unwrap_or((&outcome, ""));
    if detail.starts_with(kind) { detail } else { format!("{kind}: {detail}") }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Unresolved(error) => error.fmt(f),
            Failure::Unreached(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
                Outcome::Refused.fmt(f)?;
                // Only a custom network adds a text.
                error.get_ref().map_or(Ok(()), |detail| write!(f, ": {detail}"))
            }
            Failure::Unreached(error) => error.fmt(f),
            Failure::OnlyItself => f.write_str("all addresses of the host are this node's own"),
            Failure::NotAllowed => f.write_str("dial_allowed excludes all addresses of the host"),
            Failure::OffLoopback => DialError::OffLoopback.fmt(f),
            Failure::LookupTimedOut => f.write_str("timed out while resolving the host name"),
            Failure::ConnectTimedOut => f.write_str("timed out while connecting"),
            Failure::Superseded => f.write_str("this node no longer needs the connection"),
            Failure::Withdrawn => f.write_str("a key or CA was removed, or the peer's certificate has expired"),
            Failure::Abandoned => f.write_str("the peer gave up before the handshake"),
            Failure::Stale => f.write_str("this process was paused, and its packet is out of date"),
            Failure::TimedOut { deadline, after } => {
                let step = match deadline {
                    Deadline::Connect => "connecting",
                    Deadline::Packet => "one packet",
                    _ => "the whole exchange",
                };
                write!(f, "{step} took longer than {after:.1?}")
            }
            Failure::Tls(refusal) => refusal.fmt(f),
            Failure::Identity(problem) => f.write_str(problem),
            Failure::Link(error) => error.fmt(f),
            Failure::Broken(error) => error.fmt(f),
        }
    }
}

impl From<LinkError> for Failure {
    fn from(error: LinkError) -> Failure {
        Failure::Link(error)
    }
}

/// Classifies an I/O error on a stream. With TLS, the error may be the peer's refusal: in TLS 1.3, that arrives after
/// the handshake is complete on this side.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match Refusal::within(&error) {
            Some(refusal) => Failure::Tls(refusal),
            None if error.kind() == io::ErrorKind::UnexpectedEof => Failure::Link(LinkError::Closed),
            None => Failure::Broken(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcome decides whether an operator checks the peer or this host, so a local error must not count as
    /// refused.
    #[test]
    fn only_peer_caused_failures_are_classed_as_refused() {
        let unreached = |kind: io::ErrorKind| Failure::Unreached(kind.into()).reason();
        assert_eq!(unreached(io::ErrorKind::ConnectionRefused), Outcome::Refused);
        assert_eq!(unreached(io::ErrorKind::PermissionDenied), Outcome::NotOpened);
        #[cfg(unix)]
        assert_eq!(Failure::Unreached(io::Error::from_raw_os_error(libc::EACCES)).reason(), Outcome::Unreachable);
        assert_eq!(unreached(io::ErrorKind::AddrNotAvailable), Outcome::NotOpened);
    }

    #[cfg(feature = "tls-no-provider")]
    #[test]
    fn eof_during_handshake_counts_as_a_broken_connection() {
        let ended = Refusal::Ended(io::ErrorKind::UnexpectedEof.into());
        assert_eq!(Failure::Tls(ended).reason(), Outcome::Failed);
        assert_eq!(Failure::Tls(Refusal::NoCertificate).reason(), Outcome::TlsRefused);
    }

    /// Programs and operators match the beginning of a reason.
    #[test]
    fn failure_reason_starts_with_its_outcome_text() {
        let told = |failure: Failure| describe_failure(failure.reason(), &failure);
        #[cfg(unix)]
        let refused = io::Error::from_raw_os_error(libc::ECONNREFUSED);
        #[cfg(windows)]
        let refused = io::Error::from_raw_os_error(10_061); // WSAECONNREFUSED
        assert_eq!(told(Failure::Unreached(refused)), "connection refused");
        assert_eq!(told(Failure::ConnectTimedOut), "timed out while connecting");
        assert_eq!(told(Failure::NotAllowed), "not dialled: dial_allowed excludes all addresses of the host");
        let foreign = Failure::Link(LinkError::Foreign("the peer speaks TLS, and this node does not"));
        assert_eq!(told(foreign), "answer rejected: the peer speaks TLS, and this node does not");
        let unknown = io::Error::other("no such host");
        assert_eq!(told(Failure::Unresolved(unknown)), "host name not resolved: no such host");
    }
}
