//! The events in the world's queue.

use bytes::Bytes;
use tidings_core::Instant;
use tidings_core::internal::Via;

use super::connection::ConnectionId;
use super::{Post, Tcp};
use crate::net::Side;

/// A scheduled event of the simulated world.
#[derive(Clone, Debug)]
pub(crate) enum SimEvent {
    /// A node's timer fires. The event is ignored if the timer has been reset since.
    Timer { node: usize, setting: u64 },
    /// The dialler's SYN reaches the other host.
    Connect(ConnectionId),
    /// The dialled process accepts the connection.
    Accept(ConnectionId),
    /// The dialler completes TCP's handshake.
    Connected(ConnectionId),
    /// The dialler learns that the connection was refused.
    Refused(ConnectionId),
    /// A packet reaches a node.
    Packet(Arrival),
    /// A datagram reaches a node.
    Datagram(Post),
    /// `side` learns that the other end has closed.
    PeerClosed { connection: ConnectionId, side: Side },
    /// The stranger at `side` times out and closes the connection.
    GivenUp { connection: ConnectionId, side: Side },
    /// A TCP event in the kernel of the realistic host at `side`.
    Tcp { connection: ConnectionId, side: Side, event: Tcp },
    /// The peer's key or TLS handshake message reaches `side`.
    Handshake { connection: ConnectionId, side: Side },
    /// A proxy's idle timeout expires, unless the connection has been used after `since`.
    Idle { connection: ConnectionId, since: Instant },
    /// This node's user wants to write.
    User(usize),
    /// The processor with this index can handle its next input.
    Work(usize),
}

/// A packet that reaches `side` of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Arrival {
    pub(crate) connection: ConnectionId,
    pub(crate) side: Side,
    pub(crate) from: usize,
    pub(crate) node: usize,
    /// The run of the receiving host's process. If the process has restarted since, the packet is dropped.
    pub(crate) run: u64,
    /// The receiver's exchange. `None` if it was not known when the packet was sent.
    pub(crate) via: Option<Via>,
    pub(crate) packet: Bytes,
    pub(crate) copy: Copy,
}

/// Whether an arriving packet is the original or a duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copy {
    Original,
    /// A duplicate within the same exchange.
    Again,
    /// A duplicate that is replayed on a new connection.
    Anew,
}
