//! The cost of a cluster key or TLS on realistic hosts: a handshake before the first packet, and overhead per packet.

use bytes::Bytes;
use tidings_core::PeerIdentity;
use tidings_core::internal::{Carriers, Handshake, NodeIo};

use super::connection::{ConnectionId, Content};
use super::costs::Step;
use super::event::SimEvent;
use super::trace::Note;
use super::{World, costs};
use crate::net::Side;

/// The maximum number of TLS tickets that a node keeps per peer. Each ticket resumes one connection.
const MOST_TICKETS: u8 = 8;

/// The overhead in bytes that the transport adds to a node's data.
#[derive(Clone, Copy, Debug)]
pub(super) struct Framing {
    /// The overhead per datagram, including the IPv4 and UDP headers.
    pub(super) datagram: usize,
    /// The overhead per packet on a connection, including the length prefix.
    packet: usize,
    /// The bytes sent when a connection is closed.
    pub(super) goodbye: usize,
}

/// The nonce and the tag of an encrypted datagram.
pub(super) const KEY_DATAGRAM_OVERHEAD: usize = 40;

const PLAIN: Framing = Framing { datagram: 28, packet: 4, goodbye: 0 };
const KEY: Framing = Framing { datagram: PLAIN.datagram + KEY_DATAGRAM_OVERHEAD, packet: PLAIN.packet + 18, ..PLAIN };
const TLS: Framing = Framing { packet: PLAIN.packet + 22, goodbye: 24, ..PLAIN };

impl World {
    fn has_tls(&self, host: usize) -> bool {
        self.hosts.get(host).is_some_and(|host| host.identity != PeerIdentity::Plaintext)
    }

    pub(super) fn framing(&self, host: usize) -> Framing {
        match (self.has_tls(host), self.has_key) {
            (true, _) => TLS,
            (false, true) => KEY,
            (false, false) => PLAIN,
        }
    }

    /// Whether this host's connections begin with a handshake.
    pub(super) fn shakes_hands(&self, host: usize) -> bool {
        self.is_realistic && (self.has_key || self.has_tls(host))
    }

    /// Returns what carries the packets of a host's node. With a certificate, it has no datagrams.
    pub(super) fn carriers(&self, host: usize) -> Carriers {
        let handshake = match (self.shakes_hands(host), self.has_tls(host)) {
            (false, _) => Handshake::None,
            (true, false) => Handshake::Key,
            (true, true) => Handshake::Tls,
        };
        Carriers { handshake, max_datagram_bytes: if self.has_tls(host) { 0 } else { self.max_datagram_bytes } }
    }

    /// Informs a host's node that it has got or lost a certificate.
    pub(super) fn declare_carriers(&mut self, host: usize) {
        let (now, carriers) = (self.local_now(host), self.carriers(host));
        if let Some(node) = self.hosts[host].node_mut() {
            node.set_handshake(now, carriers.handshake);
            node.set_max_datagram_bytes(now, carriers.max_datagram_bytes);
        }
    }

    /// Returns whether `node` is busy and the dialler's close of this connection is already in its backlog.
    fn is_abandoned(&self, node: usize, id: ConnectionId) -> bool {
        let is_close = |event: &SimEvent| matches!(event, SimEvent::PeerClosed { connection, .. } if *connection == id);
        let is_busy = self.node(node).is_some_and(|running| running.busy_since(self.local_now(node)).is_some());
        is_busy && self.hosts[node].backlog.iter().any(is_close)
    }

    /// Starts the handshake once the dialler is connected.
    pub(super) fn greet(&mut self, id: ConnectionId) -> Option<()> {
        let connection = self.connections.get_mut(id).filter(|connection| connection.end(Side::Dialler).is_open)?;
        let (from, to) = (connection.end(Side::Dialler).node, connection.end(Side::Acceptor).node);
        let (exchange, now) = (connection.end(Side::Dialler).exchange, self.local_now(from));
        if let Some((node, exchange)) = self.hosts[from].node_mut().zip(exchange) {
            node.handle_established(now, exchange);
        }
        let handshake = if !self.has_tls(from) {
            &costs::KEY
        } else if self.take_ticket(from, to) {
            &costs::RESUMED_TLS
        } else {
            self.hosts[from].spent.full_handshakes += 1;
            &costs::FULL_TLS
        };
        self.connections.get_mut(id)?.handshake = Some(handshake);
        self.shake(id, Side::Dialler, handshake.hello)
    }

    /// Handles the peer's handshake message at `side`.
    pub(super) fn read_handshake(&mut self, id: ConnectionId, side: Side) -> Option<()> {
        let connection = self.connections.get_mut(id).filter(|connection| connection.end(side).is_open)?;
        let (node, handshake) = (connection.end(side).node, connection.handshake?);
        match side {
            Side::Acceptor if self.is_abandoned(node, id) => Some(()),
            Side::Acceptor => self.shake(id, side, handshake.welcome),
            Side::Dialler => {
                self.spend(node, handshake.finish.time);
                self.connected(id)
            }
        }
    }

    fn shake(&mut self, id: ConnectionId, side: Side, step: Step) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let (node, peer) = (connection.end(side).node, connection.end(side.other()).node);
        self.trace.note(self.now, node, Note::Shakes { peer });
        self.spend(node, step.time);
        self.write(id, side, Content::Handshake, step.bytes);
        Some(())
    }

    /// Writes a packet to a connection, after the rest of the handshake if it is the first.
    pub(super) fn write_packet(&mut self, id: ConnectionId, side: Side, packet: Bytes) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let is_first = !std::mem::replace(&mut connection.end_mut(side).has_spoken, true);
        let rest = connection.handshake.filter(|_| is_first).map_or(0, |handshake| match side {
            Side::Dialler => handshake.finish.bytes,
            Side::Acceptor => handshake.confirm.bytes,
        });
        let (node, to) = (connection.end(side).node, connection.end(side.other()).node);
        self.trace.note(self.now, node, Note::Sent { to, packet: &packet, lost: false });
        self.spend(node, costs::PACKET + costs::bytes(packet.len()));
        let bytes = rest + self.framing(node).packet + packet.len();
        self.write(id, side, Content::Packet(packet), bytes)
    }

    /// Charges for reading a packet of `len` bytes, and for finishing the handshake if it is the first. Returns `None`
    /// if this end is closed.
    pub(super) fn read_packet(&mut self, id: ConnectionId, side: Side, len: usize) -> Option<()> {
        let connection = self.connections.get_mut(id).filter(|connection| connection.end(side).is_open)?;
        let is_first = !std::mem::replace(&mut connection.end_mut(side).has_read, true);
        let (node, peer) = (connection.end(side).node, connection.end(side.other()).node);
        match (connection.handshake.filter(|_| is_first), side) {
            (Some(handshake), Side::Acceptor) => self.spend(node, handshake.confirm.time),
            (Some(_), Side::Dialler) if self.has_tls(node) => {
                let tickets = self.tickets(node, peer);
                *tickets = MOST_TICKETS.min(*tickets + 1);
            }
            _ => {}
        }
        self.spend(node, costs::PACKET + costs::bytes(len));
        Some(())
    }

    fn take_ticket(&mut self, from: usize, to: usize) -> bool {
        let tickets = self.tickets(from, to);
        tickets.checked_sub(1).map(|left| *tickets = left).is_some()
    }

    /// Returns the number of tickets that `from` holds for the current process at `to`.
    fn tickets(&mut self, from: usize, to: usize) -> &mut u8 {
        let run = self.hosts[to].run;
        self.hosts[from].tickets.entry((to, run)).or_default()
    }
}
