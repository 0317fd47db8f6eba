//! Reasons for failed handshakes with a cluster key.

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
    /// The connection closed or broke during the handshake.
    Ended(io::Error),
}

impl Refusal {
    /// Returns whether the peer closed the connection without a refusal, as it does after a timeout or at its
    /// connection limit.
    pub(crate) fn is_silent(&self) -> bool {
        matches!(self, Refusal::Ended(_))
    }
}

/// The texts are short, because they end a log line that already contains the peer's address.
impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::ByPeer => {
                f.write_str("the peer does not accept this node's key, or has another cluster id; compare both")
            }
            Refusal::UnknownKey => {
                f.write_str("the peer uses a key that this node does not accept, or another cluster id")
            }
            Refusal::Plaintext => f.write_str(
                "the peer uses no key, and this node requires one; aiocluster nodes cannot join a cluster with a key",
            ),
            Refusal::Ended(error) => write!(
                f,
                "the peer ended the handshake ({error}); it has no key file, or is an aiocluster node, which \
                 cannot use one"
            ),
        }
    }
}
