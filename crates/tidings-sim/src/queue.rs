//! The queue of future events.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use bytes::Bytes;
use tidings_core::{Instant, Via};

use crate::connection::{ConnectionId, Side};
use crate::world::{Post, Tcp};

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

#[derive(Debug)]
struct Scheduled<H> {
    at: Instant,
    /// Breaks ties: of two simultaneous events, the one scheduled first happens first.
    sequence: u64,
    event: H,
}

impl<H> PartialEq for Scheduled<H> {
    fn eq(&self, other: &Scheduled<H>) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<H> Eq for Scheduled<H> {}

impl<H> PartialOrd for Scheduled<H> {
    fn partial_cmp(&self, other: &Scheduled<H>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<H> Ord for Scheduled<H> {
    fn cmp(&self, other: &Scheduled<H>) -> Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

/// A queue of future events, ordered by time. Events at the same time keep the order in which they were added.
#[derive(Debug)]
pub struct Queue<H> {
    heap: BinaryHeap<Reverse<Scheduled<H>>>,
    sequence: u64,
}

impl<H> Default for Queue<H> {
    fn default() -> Queue<H> {
        Queue { heap: BinaryHeap::new(), sequence: 0 }
    }
}

impl<H> Queue<H> {
    /// Schedules an event at `at`.
    pub fn push(&mut self, at: Instant, event: H) {
        self.sequence += 1;
        self.heap.push(Reverse(Scheduled { at, sequence: self.sequence, event }));
    }

    /// Removes and returns the next event with its time, unless it is later than `until`.
    pub fn pop(&mut self, until: Instant) -> Option<(Instant, H)> {
        if self.heap.peek()?.0.at > until {
            return None;
        }
        self.heap.pop().map(|Reverse(next)| (next.at, next.event))
    }
}
