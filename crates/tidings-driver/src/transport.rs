//! A node's port and its connections, on any network, and the setting that chooses between UDP and TCP.

pub(crate) mod bind;
pub(crate) mod connection;
pub(crate) mod port;
pub(crate) mod read_ahead;

use std::fmt;

/// The network protocols that carry a node's gossip; see [`Builder::transport`](crate::Builder::transport).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Transport {
    /// UDP for short packets to peers that it reaches, and TCP for everything else.
    #[default]
    Auto,
    /// TCP only.
    Tcp,
    /// Like `Auto`, except that the node fails to start if it cannot use UDP.
    Udp,
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Transport::Auto => "auto",
            Transport::Tcp => "tcp",
            Transport::Udp => "udp",
        })
    }
}
