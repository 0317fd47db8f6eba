//! The types through which the node and its caller refer to exchanges.

use alloc::string::String;
use core::fmt;
use core::time::Duration;

use bytes::Bytes;

use crate::basics::id::{Address, NodeId};
use crate::exchange::{Deadline, Rejected};

/// Identifies an exchange for as long as the node runs. With [`Config::reuse_connections`](crate::Config::reuse_connections),
/// later exchanges on the same connection have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct ExchangeId(pub(super) u64);

#[cfg(test)]
impl ExchangeId {
    pub(crate) const FIRST: ExchangeId = ExchangeId(1);
}

impl ExchangeId {
    /// Returns the exchange's sequence number, starting at 1.
    pub(crate) fn number(self) -> u64 {
        self.0
    }
}

impl fmt::Display for ExchangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exchange {}", self.0)
    }
}

/// This node's role in an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub enum Via {
    /// This node opened the exchange.
    Dialled(ExchangeId),
    /// The peer opened the exchange.
    Accepted(ExchangeId),
}

impl fmt::Display for Via {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Via::Dialled(id) => write!(f, "dialled {id}"),
            Via::Accepted(id) => write!(f, "accepted {id}"),
        }
    }
}

impl Via {
    /// The exchange, regardless of the role.
    #[must_use]
    pub fn exchange(self) -> ExchangeId {
        let (Via::Dialled(id) | Via::Accepted(id)) = self;
        id
    }
}

/// A request to open an exchange: connect to `to`, send `packet`, and pass the answer to the node with
/// [`Via::Dialled`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct Transmit {
    /// The id of the new exchange. If it is that of a [kept](crate::internal::NodeIo::is_kept) connection, use that one.
    pub exchange: ExchangeId,
    /// The address to connect to.
    pub to: Address,
    /// The name that the peer's certificate must contain, if known.
    pub tls_name: Option<String>,
    /// The packet, without the length prefix.
    pub packet: Bytes,
    /// How long connecting may take, until [`handle_connected`](crate::internal::NodeIo::handle_connected).
    pub connect_timeout: Duration,
}

/// A request to close the connection of an exchange that exceeded a deadline, one that is no longer
/// [kept](crate::internal::NodeIo::is_kept), or one that is [superseded](Deadline::Superseded).
///
/// The exchange has already ended. The node rejects any further packets on it and ignores `handle_closed` for it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Abort {
    /// The exchange.
    pub exchange: ExchangeId,
    /// The deadline that passed.
    pub deadline: Deadline,
    /// The time that was allowed for the step, or for the whole exchange.
    pub after: Duration,
    /// The peer, if it identified itself.
    pub peer: Option<NodeId>,
}

/// What to do after a packet was handled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// A packet to send first, if any.
    pub packet: Option<Bytes>,
    /// Whether to read another packet or close the connection.
    pub next: Next,
    /// Why the packet was rejected, if it was. Log this.
    pub rejected: Option<Rejected>,
}

impl Reply {
    /// Creates the reply to a rejected packet. Some rejections are answered, so that the peer notices too.
    pub(crate) fn rejecting(rejected: Rejected, packet: Option<Bytes>) -> Reply {
        Reply { packet, next: Next::Close, rejected: Some(rejected) }
    }
}

/// How an exchange continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub enum Next {
    /// Read the peer's next packet.
    Read,
    /// Close the connection and call `handle_closed`.
    Close,
}

impl fmt::Display for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Next::Read => "read on",
            Next::Close => "close",
        })
    }
}
