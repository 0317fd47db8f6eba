//! Connections between two hosts. Each carries one exchange, or one after another under the same id.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use tidings_core::internal::Via;
use tidings_core::{Dialect, ExchangeId, ExchangeTimeouts, Instant, Node, NodeId};

use super::costs::Handshake;
use crate::net::Side;

/// Identifies a connection. Ids are never reused within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(u64);

#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) node: usize,
    /// The node's exchange. `None` before the acceptor has accepted, and for a stranger.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) is_open: bool,
    /// Whether this end has sent a packet.
    pub(crate) has_spoken: bool,
    /// Whether a packet from this end was lost. Ideal hosts do not retransmit, so all later packets are lost too.
    pub(crate) stalls: bool,
    /// The arrival time of the last packet from this end. The peer sees a close only after that time.
    pub(crate) sent_until: Instant,
    /// Whether this end has read a packet. Only used on realistic hosts.
    pub(crate) has_read: bool,
    /// The kernel's TCP state. Only used on realistic hosts.
    pub(crate) state: State,
    /// A write that awaits retransmission, and the writes queued behind it. Only used on realistic hosts.
    pub(crate) unsent: VecDeque<Flight>,
}

/// The TCP state of one end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Unused,
    /// A SYN or SYN-ACK has been sent.
    Opening,
    Established,
    /// The connection was closed or refused.
    Finished,
}

/// The data of one write to a connection.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    pub(crate) content: Content,
    /// The number of bytes that have not been delivered yet.
    pub(crate) bytes: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    Handshake,
    Packet(Bytes),
    End,
}

#[derive(Clone, Debug)]
pub(crate) struct Connection {
    dialler: End,
    acceptor: End,
    /// The first packet of the exchange, held until the dialler is connected.
    pub(crate) syn: Option<Bytes>,
    /// The name that the acceptor's certificate must hold, where the dialler expects one.
    pub(crate) expects: Option<String>,
    /// The handshake that the dialler has begun.
    pub(crate) handshake: Option<&'static Handshake>,
    /// The node that dialled. Only set on realistic hosts.
    pub(crate) dialled_by: Option<Dialler>,
    /// When either end last wrote a packet.
    pub(crate) used_at: Option<Instant>,
    /// Whether the connection has carried more than one exchange.
    pub(crate) is_reused: bool,
    /// Whether a NAT or the dialler's kernel has forgotten the connection, so that all its packets are lost.
    pub(crate) is_forgotten: bool,
}

/// A request to open a connection, with the first packet to send.
#[derive(Debug)]
pub(crate) struct Dial {
    /// The node's exchange. `None` if a stranger dials.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) syn: Bytes,
    pub(crate) expects: Option<String>,
}

/// The node that dialled a connection, as it was at that time.
#[derive(Clone, Debug)]
pub(crate) struct Dialler {
    pub(crate) id: NodeId,
    pub(crate) at: Instant,
    pub(crate) dialect: Dialect,
    pub(crate) timeouts: ExchangeTimeouts,
}

impl Dialler {
    pub(crate) fn of(node: &Node, at: Instant) -> Dialler {
        Dialler {
            id: node.id().clone(),
            at,
            dialect: node.dialect(),
            timeouts: node.config().exchange_timeouts.clone(),
        }
    }
}

impl Connection {
    pub(crate) fn end(&self, side: Side) -> &End {
        match side {
            Side::Dialler => &self.dialler,
            Side::Acceptor => &self.acceptor,
        }
    }

    pub(crate) fn end_mut(&mut self, side: Side) -> &mut End {
        match side {
            Side::Dialler => &mut self.dialler,
            Side::Acceptor => &mut self.acceptor,
        }
    }

    /// Returns the `Via` by which the node at `side` identifies the exchange.
    pub(crate) fn via(&self, side: Side) -> Option<Via> {
        let exchange = self.end(side).exchange?;
        Some(match side {
            Side::Dialler => Via::Dialled(exchange),
            Side::Acceptor => Via::Accepted(exchange),
        })
    }

    fn is_over(&self) -> bool {
        !self.dialler.is_open && !self.acceptor.is_open
    }
}

/// The connections with at least one end that is open or opening.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    open: BTreeMap<ConnectionId, Connection>,
    /// The connection and side that carry each exchange, by node and exchange id.
    carriers: BTreeMap<(usize, ExchangeId), (ConnectionId, Side)>,
    last: u64,
}

impl Connections {
    pub(crate) fn dial(&mut self, from: usize, to: usize, dial: Dial) -> ConnectionId {
        let end = |node, exchange, is_open| End {
            node,
            is_open,
            exchange,
            has_spoken: false,
            stalls: false,
            sent_until: Instant::ZERO,
            has_read: false,
            state: State::Unused,
            unsent: VecDeque::new(),
        };
        self.last += 1;
        let id = ConnectionId(self.last);
        let Dial { exchange, syn, expects } = dial;
        let (dialler, acceptor) = (end(from, exchange, true), end(to, None, false));
        self.open.insert(
            id,
            Connection {
                dialler,
                acceptor,
                syn: Some(syn),
                expects,
                handshake: None,
                dialled_by: None,
                used_at: None,
                is_reused: false,
                is_forgotten: false,
            },
        );
        if let Some(exchange) = exchange {
            self.carriers.insert((from, exchange), (id, Side::Dialler));
        }
        id
    }

    /// Records that the acceptor has accepted the connection. `exchange` is `None` for a stranger.
    pub(crate) fn accepted(&mut self, id: ConnectionId, exchange: Option<ExchangeId>) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        connection.acceptor.exchange = exchange;
        if let Some(exchange) = exchange {
            self.carriers.insert((connection.acceptor.node, exchange), (id, Side::Acceptor));
        }
    }

    pub(crate) fn get_mut(&mut self, id: ConnectionId) -> Option<&mut Connection> {
        self.open.get_mut(&id)
    }

    /// Removes a connection if both its ends are closed.
    pub(crate) fn tidy(&mut self, id: ConnectionId) {
        if !self.open.get(&id).is_some_and(Connection::is_over) {
            return;
        }
        let connection = self.open.remove(&id);
        for end in connection.iter().flat_map(|connection| [&connection.dialler, &connection.acceptor]) {
            let Some(exchange) = end.exchange else { continue };
            // A restarted node may have reused the exchange id for another connection.
            if self.carriers.get(&(end.node, exchange)).is_some_and(|(carrier, _)| *carrier == id) {
                self.carriers.remove(&(end.node, exchange));
            }
        }
    }

    /// Drops all further packets on the connections of `node`, whose address has gone.
    pub(crate) fn forget_all_of(&mut self, node: usize) {
        for connection in self.open.values_mut() {
            connection.is_forgotten |= connection.dialler.node == node || connection.acceptor.node == node;
        }
    }

    /// Returns the open connection ends at `node`.
    pub(crate) fn at(&self, node: usize) -> Vec<(ConnectionId, Side)> {
        let ends = self
            .open
            .iter()
            .flat_map(|(id, connection)| [Side::Dialler, Side::Acceptor].map(|side| (*id, side, connection.end(side))));
        ends.filter(|(_, _, end)| end.is_open && end.node == node).map(|(id, side, _)| (id, side)).collect()
    }

    /// Returns the open end at `node` that carries `exchange`.
    pub(crate) fn of(&self, node: usize, exchange: ExchangeId) -> Option<(ConnectionId, Side)> {
        let (id, side) = *self.carriers.get(&(node, exchange))?;
        self.open.get(&id)?.end(side).is_open.then_some((id, side))
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }
}
