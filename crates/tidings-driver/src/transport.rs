//! What carries a node's gossip.

pub(crate) mod bind;
pub(crate) mod connection;
pub(crate) mod datagrams;
pub(crate) mod port;
pub(crate) mod read_ahead;
pub(crate) mod source;

use std::fmt;

/// What carries a node's gossip; see [`Builder::transport`](crate::Builder::transport).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Transport {
    /// UDP for what is short, where it gets through, and TCP for all else.
    #[default]
    Auto,
    /// TCP only.
    Tcp,
    /// The same as `Auto`, except that a node without a UDP port does not start.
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
