//! The life of an exchange on hosts, links and processes, from dialling to closing.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::{Next, NodeIo, Via};
use tidings_core::{ExchangeId, Outcome, PeerIdentity, invariants};

use super::connection::{ConnectionId, Dial, Dialler};
use super::event::{Arrival, Copy, SimEvent};
use super::host::Program;
use super::trace::Note;
use super::{World, costs};
use crate::net::{Delivery, Side};

impl World {
    pub(super) fn dial(&mut self, from: usize, to: usize, dial: Dial) {
        let is_stranger = dial.exchange.is_none();
        let id = self.connections.dial(from, to, dial);
        if is_stranger {
            self.give_up_later(id, Side::Dialler);
        }
        if self.is_realistic {
            self.hosts[from].spent.connections += 1;
            self.spend(from, costs::DIAL);
            let dialled_by = self.node(from).map(|node| Dialler::of(node, self.now));
            if let Some(connection) = self.connections.get_mut(id) {
                connection.dialled_by = dialled_by;
            }
            self.send_opening(id, Side::Dialler, 0);
        } else if self.network.can_connect(from, to) {
            let at = self.hosts[from].passes(self.now) + self.network.latency();
            self.queue.push(self.hosts[to].passes(at), SimEvent::Connect(id));
        }
    }

    /// Handles a SYN at an ideal host, whose kernel answers even if the process is paused.
    pub(super) fn reach_host(&mut self, id: ConnectionId) -> Option<usize> {
        let connection = self.connections.get_mut(id)?;
        let (from, to) = (connection.end(Side::Dialler).node, connection.end(Side::Acceptor).node);
        let is_answered = self.hosts[to].listens_to(from)?;
        if is_answered {
            connection.end_mut(Side::Acceptor).is_open = true;
            self.queue.push(self.now, SimEvent::Accept(id));
        }
        if !self.network.is_cut(to, from) {
            let at = self.hosts[from].passes(self.hosts[to].passes(self.now) + self.network.latency());
            self.queue.push(at, if is_answered { SimEvent::Connected(id) } else { SimEvent::Refused(id) });
        }
        None
    }

    pub(super) fn accept(&mut self, id: ConnectionId) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let (from, to) = (connection.end(Side::Dialler).node, connection.end(Side::Acceptor).node);
        if !connection.end(Side::Acceptor).is_open {
            return None;
        }
        let from_ip = self.hosts[from].ip;
        let host = &mut self.hosts[to];
        let now = host.clock.read(self.now);
        let (is_accepted, exchange) = match &mut host.program {
            Program::Node(node) => {
                let exchange = node.accept(now, from_ip);
                (exchange.is_some(), exchange)
            }
            Program::Stranger(stranger) => {
                stranger.accept();
                (true, None)
            }
            Program::Nothing => (false, None),
        };
        self.trace.note(self.now, to, Note::Accepted { from });
        if is_accepted {
            self.connections.accepted(id, exchange);
            if exchange.is_none() {
                self.give_up_later(id, Side::Acceptor);
            }
        } else {
            connection.end_mut(Side::Acceptor).is_open = false;
            self.tell_peer_of_close(id, Side::Acceptor);
            self.connections.tidy(id);
        }
        self.spend(to, costs::ACCEPT);
        Some(())
    }

    pub(super) fn connected(&mut self, id: ConnectionId) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        if !connection.end(Side::Dialler).is_open {
            return None;
        }
        let exchange = connection.end(Side::Dialler).exchange;
        let syn = connection.syn.take()?;
        let (from, to) = (connection.end(Side::Dialler).node, connection.end(Side::Acceptor).node);
        if !agree_on_tls(&self.hosts[from].identity, &self.hosts[to].identity, connection.expects.as_deref()) {
            // Unless both sides speak TLS, the connection ends without an alert.
            let is_silent = [from, to].iter().any(|host| self.hosts[*host].identity == PeerIdentity::Plaintext);
            return self.close(id, Side::Dialler, if is_silent { Outcome::Failed } else { Outcome::TlsRefused });
        }
        let host = &mut self.hosts[from];
        let now = host.clock.read(self.now);
        if let (Some(node), Some(exchange)) = (host.node_mut(), exchange)
            && !node.handle_connected(now, exchange)
        {
            return self.close(id, Side::Dialler, Outcome::Failed);
        }
        self.send_packet(id, Side::Dialler, syn);
        Some(())
    }

    pub(super) fn send_packet(&mut self, id: ConnectionId, side: Side, packet: Bytes) {
        self.pass_middleboxes(id);
        let Some(connection) = self.connections.get_mut(id) else { return };
        let (from, to) = (connection.end(side).node, connection.end(side.other()).node);
        let packet = self.hosts[from].forge(packet);
        let adds = &self.hosts[from].adds;
        let packet = if adds.is_empty() { packet } else { Bytes::from([&packet[..], &adds[..]].concat()) };
        self.count_sent(from, packet.len());
        if self.is_realistic {
            self.write_packet(id, side, packet);
            return;
        }
        let Some(connection) = self.connections.get_mut(id) else { return };
        let stalls = connection.end(side).stalls || connection.is_forgotten;
        let end = connection.end_mut(side);
        let is_syn = side == Side::Dialler && !std::mem::replace(&mut end.has_spoken, true);
        let fate = match stalls {
            true => Delivery::Lost,
            false => self.network.carry(self.hosts[from].passes(self.now), from, to, packet.len()),
        };
        self.trace.note(self.now, from, Note::Sent { to, packet: &packet, lost: fate == Delivery::Lost });
        let Delivery::Arrives { at, again } = fate else {
            connection.end_mut(side).stalls = true;
            return;
        };
        let mut at = self.hosts[to].passes(at);
        // A reused connection must deliver packets in order and without duplicates, as the next exchange relies on
        // that.
        let sender = self.hosts[from].node().zip(connection.end(side).exchange);
        let is_reusable = connection.is_reused || sender.is_some_and(|(node, exchange)| node.is_reusable(exchange));
        if is_reusable {
            at = at.max(connection.end(side).sent_until);
        }
        connection.end_mut(side).sent_until = at;
        // The peer has accepted by now, unless it is paused. In that case it accepts on resuming, before this packet.
        let side = side.other();
        let (via, run) = (connection.via(side), self.hosts[to].run);
        let arrival = |copy| {
            let packet = packet.clone();
            SimEvent::Packet(Arrival { connection: id, side, from, node: to, run, via, packet, copy })
        };
        self.queue.push(at, arrival(Copy::Original));
        if let Some(again) = again {
            // A late duplicate arrives only on the original connection. A new connection proves that its sender is
            // alive, so only an attacker who controls the network could replay an old message on one.
            let again = self.hosts[to].passes(again);
            let is_recent = again <= self.now + Duration::from_millis(500);
            // TLS rules out a replay: only the sender itself can show its certificate on a new connection.
            let is_replayable = is_recent && self.hosts[from].identity == PeerIdentity::Plaintext;
            let copy = if is_syn && self.random.chance(0.5) && is_replayable { Copy::Anew } else { Copy::Again };
            if copy == Copy::Anew || !is_reusable {
                self.queue.push(again, arrival(copy));
            }
        }
    }

    /// Delivers a packet. A duplicate counts only if it overtook the original; the node must tolerate all others.
    pub(super) fn receive_packet(&mut self, arrival: &Arrival) -> Option<()> {
        let Arrival { connection: id, side, from, node, .. } = *arrival;
        if self.is_realistic {
            self.read_packet(id, side, arrival.packet.len())?;
        }
        let identity = self.hosts[from].identity.clone();
        let from_ip = self.hosts[from].ip;
        let host = &mut self.hosts[node];
        if host.run != arrival.run {
            return None;
        }
        let packet = &*arrival.packet;
        let is_copy = arrival.copy != Copy::Original;
        let now = host.clock.read(self.now);
        let connection = self.connections.get_mut(id);
        let is_open = connection.as_ref().is_some_and(|connection| connection.end(side).is_open);
        let node_of_host = match &mut host.program {
            Program::Node(recorder) => recorder,
            Program::Stranger(stranger) => {
                if is_copy || !is_open {
                    return None;
                }
                self.trace.note(self.now, node, Note::Received { from, packet, is_copy });
                let answer = stranger.handle_packet(now, packet);
                return self.reply(id, side, answer.packet, answer.reads_on, Outcome::Done);
            }
            Program::Nothing => return None,
        };
        let via = match arrival.copy {
            Copy::Anew => node_of_host.accept(now, from_ip).map(Via::Accepted)?,
            Copy::Original | Copy::Again => {
                arrival.via.or_else(|| connection.and_then(|connection| connection.via(side)))?
            }
        };
        self.trace.note(self.now, node, Note::Received { from, packet, is_copy });
        let before = node_of_host.stats().work;
        let reply = node_of_host.handle_packet(now, via, packet, &identity);
        let bytes = packet.len() + reply.packet.as_ref().map_or(0, Bytes::len);
        if let Err(dear) = invariants::work(before, node_of_host, bytes) {
            self.too_dear.get_or_insert(dear);
        }
        if let Some(reason) = &reply.rejected {
            self.trace.note(self.now, node, Note::Rejected { reason });
        }
        if let (Copy::Anew, Via::Accepted(exchange)) = (arrival.copy, via) {
            node_of_host.handle_closed(now, exchange, Outcome::Failed);
            return Some(());
        }
        if !is_open {
            return Some(());
        }
        let outcome = if reply.rejected.is_some() { Outcome::Rejected } else { Outcome::Done };
        self.reply(id, side, reply.packet, reply.next == Next::Read, outcome)
    }

    /// Sends the reply, if there is one, and closes the connection with `outcome` unless `reads_on`.
    fn reply(
        &mut self,
        id: ConnectionId,
        side: Side,
        packet: Option<Bytes>,
        reads_on: bool,
        outcome: Outcome,
    ) -> Option<()> {
        if let Some(packet) = packet {
            self.send_packet(id, side, packet);
        }
        if !reads_on {
            return self.close(id, side, outcome);
        }
        Some(())
    }

    /// Closes one end, if it is open, and notifies its node.
    pub(super) fn close(&mut self, id: ConnectionId, side: Side, outcome: Outcome) -> Option<()> {
        let node = self.connections.get_mut(id)?.end(side).node;
        let exchange = self.cut(id, side, outcome)?;
        if let Some(exchange) = exchange {
            let host = &mut self.hosts[node];
            let now = host.clock.read(self.now);
            if let Some(node) = host.node_mut() {
                node.handle_closed(now, exchange, outcome);
            }
        }
        Some(())
    }

    /// Closes the connection of an exchange that its node has aborted after a timeout.
    pub(super) fn abort(&mut self, node: usize, exchange: ExchangeId) {
        if let Some((id, side)) = self.connections.of(node, exchange) {
            self.cut(id, side, Outcome::TimedOut);
        }
    }

    /// Schedules a timeout for a stranger's connection, because strangers track no deadlines themselves.
    fn give_up_later(&mut self, id: ConnectionId, side: Side) {
        const WHOLE_EXCHANGE: Duration = Duration::from_secs(10);
        self.queue.push(self.now + WHOLE_EXCHANGE, SimEvent::GivenUp { connection: id, side });
    }

    /// Closes one end without notifying its node. Returns the end's exchange, or `None` if it was already closed.
    fn cut(&mut self, id: ConnectionId, side: Side, outcome: Outcome) -> Option<Option<ExchangeId>> {
        let connection = self.connections.get_mut(id)?;
        let peer = connection.end(side.other()).node;
        let end = connection.end_mut(side);
        if !std::mem::replace(&mut end.is_open, false) {
            return None;
        }
        let (node, exchange) = (end.node, end.exchange);
        self.trace.note(self.now, node, Note::Closed { peer, outcome });
        self.tell_peer_of_close(id, side);
        self.connections.tidy(id);
        Some(exchange)
    }

    /// Notifies the peer that `side` has closed. The notice follows all data sent, and never arrives if data was lost.
    pub(super) fn tell_peer_of_close(&mut self, id: ConnectionId, side: Side) {
        self.pass_middleboxes(id);
        if self.is_realistic {
            self.finish(id, side);
            return;
        }
        let Some(connection) = self.connections.get_mut(id) else { return };
        let (end, peer) = (connection.end(side), connection.end(side.other()));
        if !peer.is_open || end.stalls || connection.is_forgotten || self.network.is_cut(end.node, peer.node) {
            return;
        }
        let (from, to, after) = (end.node, peer.node, end.sent_until);
        let at = self.hosts[to].passes(self.hosts[from].passes(self.now) + self.network.latency());
        let at = at.max(after + Duration::from_nanos(1));
        self.queue.push(at, SimEvent::PeerClosed { connection: id, side: side.other() });
    }
}

/// Returns whether two hosts can connect: both or neither must use TLS, and the acceptor's certificate must hold the
/// `expected` name. Whether acceptors require a client certificate is uniform in a cluster, and is not checked.
fn agree_on_tls(dialler: &PeerIdentity, acceptor: &PeerIdentity, expected: Option<&str>) -> bool {
    match (dialler, acceptor) {
        (PeerIdentity::Plaintext, PeerIdentity::Plaintext) => true,
        (PeerIdentity::Plaintext, _) | (_, PeerIdentity::Plaintext) => false,
        (_, PeerIdentity::RequiredCertificate(names) | PeerIdentity::OptionalCertificate(names)) => {
            expected.is_none_or(|expected| names.is_valid_for(expected))
        }
        _ => expected.is_none(),
    }
}
