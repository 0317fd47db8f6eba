//! Why a connection cannot continue.

use core::fmt;

use super::GREETING;
use crate::exchange::Outcome;
use crate::wire::frame::FrameError;

/// Why a connection cannot continue. The texts are meant to follow the peer's address in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkError {
    /// The peer does not accept this node's key, or has another cluster id.
    KeyRefused,
    /// The peer uses a key that this node does not accept, or another cluster id.
    KeyUnknown,
    /// The peer uses no key, and this node requires one.
    KeyMissing,
    /// The stream ended during the handshake, without a refusal. A peer at its connection limit does that too.
    HandshakeEnded,
    /// The stream ended when the peer should have sent a packet.
    Closed,
    /// Encrypted bytes were altered or forged.
    Corrupt,
    /// The bytes are not a frame.
    Frame(FrameError),
    /// The peer speaks another protocol, which the text names.
    Foreign(&'static str),
    /// The peer sent bytes out of turn.
    Trailing,
    /// The caller tried to send a packet out of turn. Nothing was sent.
    NotOurTurn,
}

impl LinkError {
    /// The outcome of an exchange that ends with this error.
    #[must_use]
    pub fn outcome(self) -> Outcome {
        match self {
            LinkError::KeyRefused | LinkError::KeyUnknown | LinkError::KeyMissing => Outcome::KeyRefused,
            LinkError::HandshakeEnded | LinkError::Closed | LinkError::Corrupt => Outcome::Failed,
            LinkError::Frame(_) | LinkError::Foreign(_) | LinkError::Trailing => Outcome::Rejected,
            LinkError::NotOurTurn => Outcome::Cancelled,
        }
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            LinkError::KeyRefused => {
                "the peer does not accept this node's key, or has another cluster id; compare both"
            }
            LinkError::KeyUnknown => "the peer uses a key that this node does not accept, or another cluster id",
            LinkError::KeyMissing => {
                "the peer uses no key, and this node requires one; aiocluster nodes cannot join a cluster with a key"
            }
            LinkError::HandshakeEnded => {
                "the peer ended the handshake; it has no key file, or is an aiocluster node, which cannot use one"
            }
            LinkError::Closed => {
                "the peer closed the connection before it had sent a complete packet; it may demand a key or TLS"
            }
            LinkError::Corrupt => "the peer's bytes cannot be decrypted; they were altered or forged",
            LinkError::Frame(FrameError::TooLong { len, limit }) => {
                return write!(
                    f,
                    "a frame of {len} bytes is over the limit of {limit}; it was ignored; if the peer is a member, \
                     raise limits.decode.max_packet_bytes, or lower the peer's max_payload_size"
                );
            }
            LinkError::Frame(error) => return error.fmt(f),
            LinkError::Foreign(problem) => problem,
            LinkError::Trailing => "the packet was followed by more bytes and is rejected",
            LinkError::NotOurTurn => "it is not this side's turn to send; check Link::phase first",
        })
    }
}

impl core::error::Error for LinkError {}

impl From<FrameError> for LinkError {
    fn from(error: FrameError) -> LinkError {
        match error {
            FrameError::TooLong { len, .. } => u32::try_from(len)
                .ok()
                .and_then(|len| foreign(len.to_be_bytes()))
                .map_or(LinkError::Frame(error), LinkError::Foreign),
            FrameError::Empty => LinkError::Frame(error),
        }
    }
}

/// Recognises a frame length that is really the start of another protocol, and returns the error text. As a real
/// length, each of these would exceed 320 MB, far above any accepted frame.
pub(super) fn foreign(start: [u8; 4]) -> Option<&'static str> {
    match &start {
        // A TLS record header: the content type, version 3.x, and the high byte of the length.
        [0x14..=0x17, 3, 0..=4, _] => Some("the peer speaks TLS, and this node does not"),
        &GREETING => Some("the peer uses an encryption key, and this node has none; set key_file"),
        b"HTTP" | b"GET " | b"HEAD" | b"PUT " | b"POST" | b"DELE" | b"OPTI" | b"PATC" | b"CONN" | b"PRI " => {
            Some("the peer speaks HTTP, and this is gossip; HTTP and gossip use different ports")
        }
        _ => None,
    }
}
