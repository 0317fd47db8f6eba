//! Connections between two hosts. Each carries one exchange, or one after another under the same id.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use tidings_core::{ExchangeId, Instant, NodeId, Via};

use crate::costs::Handshake;

/// Names one connection, for the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(u64);

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Dialler,
    Acceptor,
}

impl Side {
    pub(crate) fn other(self) -> Side {
        match self {
            Side::Dialler => Side::Acceptor,
            Side::Acceptor => Side::Dialler,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct End {
    pub(crate) node: usize,
    /// The node's exchange; `None`: the acceptor has not accepted yet, or is no node.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) is_open: bool,
    /// It has sent a packet.
    pub(crate) has_spoken: bool,
    /// Something it sent was lost: what it sends later waits for that, so for ever.
    pub(crate) stalls: bool,
    /// When the last of what it sent arrives; its end comes after that.
    pub(crate) sent_until: Instant,
    /// On a realistic host: it has read a packet.
    pub(crate) has_read: bool,
    /// On a realistic host: how far its kernel is.
    pub(crate) state: State,
    /// On a realistic host: a flight of which something was lost, and those behind it.
    pub(crate) unsent: VecDeque<Flight>,
}

/// The state of one end in its kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Unused,
    /// It has sent a SYN, or answered one.
    Opening,
    Established,
    /// It was closed or refused.
    Finished,
}

/// What a process has written at once.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    pub(crate) content: Content,
    /// The bytes that have yet to get through.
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
    /// The Syn, until the dialler is connected.
    pub(crate) syn: Option<Bytes>,
    /// The name that the acceptor's certificate must hold, where the dialler expects one.
    pub(crate) expects: Option<String>,
    /// The handshake that the dialler has begun.
    pub(crate) handshake: Option<&'static Handshake>,
    /// On a realistic host: the node that dialled.
    pub(crate) dialled_by: Option<NodeId>,
    /// When either end last wrote a packet.
    pub(crate) used_at: Option<Instant>,
    /// It has carried more than one exchange.
    pub(crate) is_reused: bool,
    /// A NAT drops all its packets.
    pub(crate) is_forgotten: bool,
}

/// What a process sends first on a connection of its own.
#[derive(Debug)]
pub(crate) struct Dial {
    /// The node's exchange; `None`: it is no node that dials.
    pub(crate) exchange: Option<ExchangeId>,
    pub(crate) syn: Bytes,
    pub(crate) expects: Option<String>,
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

    /// The node's name for the exchange at this end.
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

/// The connections that are open, or about to be, at one end at least.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    open: BTreeMap<ConnectionId, Connection>,
    /// Which connection carries a node's exchange, and which side of it the node is.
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

    /// The acceptor has accepted: as an exchange of its own, if it is a node.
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

    /// Forgets a connection both ends of which are closed.
    pub(crate) fn tidy(&mut self, id: ConnectionId) {
        if !self.open.get(&id).is_some_and(Connection::is_over) {
            return;
        }
        let connection = self.open.remove(&id);
        for end in connection.iter().flat_map(|connection| [&connection.dialler, &connection.acceptor]) {
            let Some(exchange) = end.exchange else { continue };
            // A node that was restarted may have used the number again.
            if self.carriers.get(&(end.node, exchange)).is_some_and(|(carrier, _)| *carrier == id) {
                self.carriers.remove(&(end.node, exchange));
            }
        }
    }

    /// The open ends at this node.
    pub(crate) fn at(&self, node: usize) -> Vec<(ConnectionId, Side)> {
        let ends = self
            .open
            .iter()
            .flat_map(|(id, connection)| [Side::Dialler, Side::Acceptor].map(|side| (*id, side, connection.end(side))));
        ends.filter(|(_, _, end)| end.is_open && end.node == node).map(|(id, side, _)| (id, side)).collect()
    }

    /// The open end at this node that carries its exchange.
    pub(crate) fn of(&self, node: usize, exchange: ExchangeId) -> Option<(ConnectionId, Side)> {
        let (id, side) = *self.carriers.get(&(node, exchange))?;
        self.open.get(&id)?.end(side).is_open.then_some((id, side))
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }
}
