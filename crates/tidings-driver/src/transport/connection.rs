//! Sending and receiving packets on one TCP connection.

use std::fmt;
use std::fs::File;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_io::{AsyncRead, AsyncWrite};
use futures_lite::{AsyncReadExt, AsyncWriteExt, future};
use tidings_core::wire::frame::{self, FrameDecoder, FrameError};
use tidings_core::{Deadline, Outcome};

use crate::encryption::key;
use crate::encryption::tls::Refusal;
use crate::node::Shared;
use crate::stats::Counter;
use crate::stats::history::ExchangeOutcome;

/// "Permission denied", on all Unix systems.
const EACCES: i32 = 13;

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
    /// A deadline passed during connecting.
    ConnectTimedOut,
    /// A deadline passed after connecting.
    TimedOut { deadline: Deadline, after: Duration },
    /// The node no longer needs the connection.
    Superseded,
    /// The dialler closed the connection before this busy node began the handshake.
    Abandoned,
    /// This process was paused, so its packet is out of date.
    Stale,
    /// One side refused the other over TLS.
    Tls(Refusal),
    /// One side refused the other's cluster key.
    #[cfg_attr(not(feature = "key"), expect(dead_code, reason = "only the feature `key` constructs this variant"))]
    Key(key::Refusal),
    /// The connection broke.
    Broken(io::Error),
    /// The peer closed the connection when it should have sent a packet.
    Closed,
    /// The received data is not a frame.
    Frame(FrameError),
    /// The peer speaks another protocol, which the text names.
    Foreign(&'static str),
    /// The peer sent more than it was allowed to at this point.
    Trailing,
}

impl Failure {
    /// Classifies the error of a name lookup. A resolver that is out of file descriptors often reports the name as
    /// unknown, so this also checks whether the process can open a file.
    pub(crate) fn of_lookup(error: io::Error) -> Failure {
        let is_lack =
            |error: &io::Error| cfg!(unix) && error.raw_os_error().is_some_and(|code| NO_DESCRIPTORS.contains(&code));
        if is_lack(&error) {
            return Failure::Unreached(error);
        }
        File::open("/dev/null").err().filter(is_lack).map_or(Failure::Unresolved(error), Failure::Unreached)
    }

    /// Returns whether the peer or its address may have caused the failure, as opposed to this node.
    pub(crate) fn concerns_peer(&self) -> bool {
        !matches!(self.reason(), Outcome::Cancelled | Outcome::NotOpened)
    }

    /// The category under which the failure is counted and remembered.
    pub(crate) fn outcome(&self) -> ExchangeOutcome {
        match self {
            Failure::Unresolved(_) | Failure::Unreached(_) | Failure::ConnectTimedOut => ExchangeOutcome::Refused,
            Failure::OnlyItself | Failure::NotAllowed => ExchangeOutcome::Skipped,
            Failure::TimedOut { .. } => ExchangeOutcome::TimedOut,
            Failure::Superseded | Failure::Abandoned => ExchangeOutcome::Cancelled,
            // This includes a handshake that ended without an alert, as it does with a peer that has no TLS.
            Failure::Tls(_) => ExchangeOutcome::TlsRefused,
            Failure::Key(refusal) if refusal.is_silent() => ExchangeOutcome::Failed,
            Failure::Key(_) => ExchangeOutcome::KeyRefused,
            Failure::Broken(error) if error.kind() == io::ErrorKind::TimedOut => ExchangeOutcome::TimedOut,
            Failure::Stale | Failure::Broken(_) | Failure::Closed => ExchangeOutcome::Failed,
            Failure::Frame(_) | Failure::Foreign(_) | Failure::Trailing => ExchangeOutcome::Rejected,
        }
    }

    /// Returns the outcome to report to the core, which stores it for the user.
    pub(crate) fn reason(&self) -> Outcome {
        match self {
            Failure::Unresolved(_) => Outcome::Unresolved,
            Failure::Unreached(error) => match error.kind() {
                io::ErrorKind::TimedOut => Outcome::TimedOut,
                io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable | io::ErrorKind::NetworkDown => {
                    Outcome::Unreachable
                }
                io::ErrorKind::ConnectionRefused => Outcome::Refused,
                // Over IPv6, a firewall on the path rejects a connection with this error.
                io::ErrorKind::PermissionDenied if error.raw_os_error() == Some(EACCES) => Outcome::Unreachable,
                // Any other error is local, and the peer never saw the attempt.
                _ => Outcome::NotOpened,
            },
            Failure::OnlyItself | Failure::NotAllowed => Outcome::Skipped,
            Failure::ConnectTimedOut | Failure::TimedOut { .. } => Outcome::TimedOut,
            Failure::Superseded | Failure::Abandoned => Outcome::Cancelled,
            // A node at its connection limit also closes without an alert, as does a proxy whose node is down.
            Failure::Tls(refusal) if refusal.is_silent() => Outcome::Failed,
            Failure::Tls(_) => Outcome::TlsRefused,
            Failure::Key(refusal) if refusal.is_silent() => Outcome::Failed,
            Failure::Key(_) => Outcome::KeyRefused,
            // The kernel has reached its limit for retransmissions.
            Failure::Broken(error) if error.kind() == io::ErrorKind::TimedOut => Outcome::TimedOut,
            Failure::Stale | Failure::Broken(_) | Failure::Closed => Outcome::Failed,
            Failure::Frame(_) | Failure::Foreign(_) | Failure::Trailing => Outcome::Rejected,
        }
    }
}

/// Formats the reason for a failed dial as one line that begins with the standard text of `outcome`.
pub(crate) fn in_words(outcome: Outcome, detail: &impl fmt::Display) -> String {
    let (outcome, detail) = (outcome.to_string(), detail.to_string());
    let (kind, _) = outcome.split_once(':').unwrap_or((&outcome, ""));
    if detail.starts_with(kind) { detail } else { format!("{kind}: {detail}") }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Unresolved(error) => error.fmt(f),
            Failure::Unreached(error) if error.kind() == io::ErrorKind::ConnectionRefused => Outcome::Refused.fmt(f),
            Failure::Unreached(error) => error.fmt(f),
            Failure::OnlyItself => f.write_str("all addresses of the host are this node's own"),
            Failure::NotAllowed => f.write_str("dial_allowed excludes all addresses of the host"),
            Failure::ConnectTimedOut => f.write_str("timed out while connecting"),
            Failure::Superseded => f.write_str("this node no longer needs the connection"),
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
            Failure::Key(refusal) => refusal.fmt(f),
            Failure::Broken(error) => error.fmt(f),
            Failure::Closed => f.write_str(
                "the peer closed the connection before it had sent a complete packet; it may demand a key or TLS",
            ),
            Failure::Frame(error) => error.fmt(f),
            Failure::Foreign(problem) => f.write_str(problem),
            Failure::Trailing => f.write_str("the packet was followed by more bytes and is rejected"),
        }
    }
}

impl From<FrameError> for Failure {
    fn from(error: FrameError) -> Failure {
        match error {
            FrameError::TooLong { len, .. } => foreign(len).map_or(Failure::Frame(error), Failure::Foreign),
            error => Failure::Frame(error),
        }
    }
}

/// Recognises a frame length that is really the start of another protocol, and returns the error text. As a real
/// length, each of these would exceed 320 MB, far above any accepted frame.
fn foreign(len: usize) -> Option<&'static str> {
    match &u32::try_from(len).ok()?.to_be_bytes() {
        // A TLS record header: the content type, version 3.x, and the high byte of the length.
        [0x14..=0x17, 3, 0..=4, _] => Some("the peer speaks TLS, and this node does not"),
        &key::GREETING => Some("the peer uses a cluster key, and this node has none; set key_file"),
        b"HTTP" | b"GET " | b"HEAD" | b"PUT " | b"POST" | b"DELE" | b"OPTI" => {
            Some("the peer speaks HTTP, and this is gossip; HTTP and gossip use different ports")
        }
        _ => None,
    }
}

/// Classifies an I/O error on a stream. With TLS, the error may be the peer's refusal: in TLS 1.3, that arrives after
/// the handshake is complete on this side.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        match Refusal::within(&error) {
            Some(refusal) => Failure::Tls(refusal),
            None if error.kind() == io::ErrorKind::UnexpectedEof => Failure::Closed,
            None => Failure::Broken(error),
        }
    }
}

/// The byte stream of a connection, with or without TLS.
pub(crate) type Stream = Box<dyn ReadWrite>;

pub(crate) trait ReadWrite: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ReadWrite for S {}

/// The number of bytes in one exchange, including length prefixes.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) sent: Counter,
    pub(crate) received: Counter,
}

/// A connection that carries packets. The caller handles timeouts.
pub(crate) struct Connection {
    stream: Stream,
    decoder: FrameDecoder,
}

impl Connection {
    pub(crate) fn new(stream: Stream, shared: &Shared) -> Connection {
        Connection { stream, decoder: FrameDecoder::new(shared.max_frame) }
    }

    /// Sends one packet.
    pub(crate) async fn send(&mut self, shared: &Shared, traffic: &Traffic, packet: &[u8]) -> Result<(), Failure> {
        let framed = frame::encode(packet)?;
        self.stream.write_all(&framed).await?;
        self.stream.flush().await?;
        shared.counters.bytes_sent.add(framed.len() as u64);
        traffic.sent.add(framed.len() as u64);
        Ok(())
    }

    /// Closes the sending side, so that the peer does not wait for its deadline. Errors are ignored, because everything
    /// has been sent. Returns the stream if the peer's TLS close notification still has to be read.
    pub(crate) async fn finish(mut self, shared: &Shared) -> Option<Stream> {
        let _ = self.stream.close().await;
        Some(self.stream).filter(|_| shared.protection.has_goodbyes())
    }

    /// Returns the stream, which carries no more packets.
    pub(crate) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Receives the peer's next packet. If the future is dropped, the next call continues with the same packet.
    pub(crate) async fn receive(&mut self, shared: &Shared, traffic: &Traffic) -> Result<Bytes, Failure> {
        loop {
            let count = self.stream.read(self.decoder.space()).await?;
            if count == 0 {
                return Err(Failure::Closed);
            }
            shared.counters.bytes_received.add(count as u64);
            traffic.received.add(count as u64);
            if let Some(packet) = self.decoder.advance(count)? {
                return Ok(packet);
            }
        }
    }

    /// Returns whether more data has already arrived. If so, one byte of it is consumed.
    pub(crate) async fn has_more(&mut self) -> bool {
        matches!(future::poll_once(self.stream.read(&mut [0])).await, Some(Ok(1..)))
    }

    /// Waits until the connection ends or the peer sends data, of which one byte is discarded.
    pub(crate) async fn wait_for_anything(&mut self) {
        let _ = self.stream.read(&mut [0]).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcome decides whether an operator checks the peer or this host, so a local error must not count as
    /// refused.
    #[test]
    fn only_what_the_peer_did_is_called_refused() {
        let unreached = |kind: io::ErrorKind| Failure::Unreached(kind.into()).reason();
        assert_eq!(unreached(io::ErrorKind::ConnectionRefused), Outcome::Refused);
        assert_eq!(unreached(io::ErrorKind::PermissionDenied), Outcome::NotOpened);
        assert_eq!(Failure::Unreached(io::Error::from_raw_os_error(EACCES)).reason(), Outcome::Unreachable);
        assert_eq!(unreached(io::ErrorKind::AddrNotAvailable), Outcome::NotOpened);
    }

    #[cfg(feature = "tls-no-provider")]
    #[test]
    fn a_handshake_that_ends_without_a_word_is_a_broken_connection() {
        let ended = Refusal::Ended(io::ErrorKind::UnexpectedEof.into());
        assert_eq!(Failure::Tls(ended).reason(), Outcome::Failed);
        assert_eq!(Failure::Tls(Refusal::NoCertificate).reason(), Outcome::TlsRefused);
    }

    /// Programs and operators match the beginning of a reason.
    #[test]
    fn each_reason_begins_with_the_words_for_its_outcome() {
        let told = |failure: Failure| in_words(failure.reason(), &failure);
        let refused = io::Error::from_raw_os_error(111);
        assert_eq!(told(Failure::Unreached(refused)), "connection refused");
        assert_eq!(told(Failure::ConnectTimedOut), "timed out while connecting");
        assert_eq!(told(Failure::NotAllowed), "not dialled: dial_allowed excludes all addresses of the host");
        let foreign = Failure::Foreign("the peer speaks TLS, and this node does not");
        assert_eq!(told(foreign), "answer rejected: the peer speaks TLS, and this node does not");
        let unknown = io::Error::other("no such host");
        assert_eq!(told(Failure::Unresolved(unknown)), "host name not resolved: no such host");
    }

    #[test]
    fn another_protocol_is_told_from_a_long_frame() {
        let beginning = |bytes| {
            let len = usize::try_from(u32::from_be_bytes(bytes)).unwrap();
            Failure::from(FrameError::TooLong { len, limit: 131_014 }).to_string()
        };
        // An alert, and a ClientHello.
        for tls in [[0x15, 3, 3, 0], [0x16, 3, 1, 2]] {
            assert!(beginning(tls).contains("speaks TLS"), "{tls:x?}");
        }
        for http in [b"GET ", b"HTTP", b"POST"] {
            assert!(beginning(*http).contains("speaks HTTP"), "{http:?}");
        }
        for other in [*b"SSH-", [0x16, 4, 1, 2], [0, 3, 3, 0]] {
            assert!(beginning(other).contains("over the limit"), "{other:x?}");
        }
    }
}
