//! Reasons for connections that the cluster key refuses.

use std::fmt;
use std::io;

/// Why a connection was refused.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// The peer does not accept this node's key, or has another cluster id.
    ByPeer,
    /// The peer uses a key that this node does not accept, or another cluster id.
    UnknownKey,
    /// The peer uses no key, and this node demands one.
    Plaintext,
    /// The connection ended, or what came is no handshake.
    Ended(io::Error),
}

impl Refusal {
    /// Whether the peer ended the handshake without a word, as it does when it is late or has no free place.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, Refusal::Ended(_))
    }
}

/// Short texts, because they end a log line that already contains the peer's address. "It" is the peer.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::ByPeer => {
                f.write_str("it does not accept this node's key, or has another cluster id; compare both")
            }
            Refusal::UnknownKey => f.write_str("it uses a key that this node does not accept, or another cluster id"),
            Refusal::Plaintext => f.write_str(
                "it uses no key, and this node demands one; aiocluster nodes cannot join a cluster with a key",
            ),
            Refusal::Ended(error) => write!(
                f,
                "it ends the handshake ({error}); it has no key file, or is an aiocluster node, which cannot use one"
            ),
        }
    }
}
