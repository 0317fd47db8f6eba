//! The network of bare `Node`s for tests and fuzz bodies. Packets take no time, and wait in queues that a test may edit.
//!
//! A test file chooses its faults and its checks of each input by implementing [`Rules`], and adds its own helpers in an
//! `impl Net<ItsRules>`. To test an `Endpoint`, use `TestNetwork`.
#![allow(dead_code, reason = "each crate that includes this file uses a part of it")]

pub(crate) mod driven;

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::vec::Vec;

use tidings_core::internal::{Abort, Datagram, Next, NodeIo, Reply, Transmit, Via};
use tidings_core::{Address, Bytes, Event, ExchangeId, Instant, Node, Outcome, PeerIdentity, Recipient, Rejected};

use driven::Driven;

/// The most deliveries while no time passes. More means that the nodes answer each other endlessly.
const MAX_DELIVERIES: usize = 10_000;

/// Something that does not happen among healthy nodes. It fails the test, unless [`Rules::TOLERATED`] lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    /// A node sends to an address at which there is no node. A dial is refused, and a datagram is lost.
    UnknownAddress,
    /// A node has no room for another exchange. The dial is refused.
    NoRoom,
    /// A dialler no longer wants the connection that it gets.
    Unwanted,
    /// A node rejects a packet.
    Rejected,
    /// A node waits for a packet without having sent one, on a connection that it does not keep. Its connection is closed.
    Waiting,
}

impl Mishap {
    pub(crate) const ALL: &[Mishap] =
        &[Mishap::UnknownAddress, Mishap::NoRoom, Mishap::Unwanted, Mishap::Rejected, Mishap::Waiting];
}

/// A test's faults and checks. By default, every process runs and everything arrives. Nodes are named by their index.
#[allow(unused_variables, reason = "the names document the arguments")]
pub(crate) trait Rules<N: Driven = Node> {
    const TOLERATED: &[Mishap] = &[];

    /// Returns whether a node's process runs. If not, its timer and its outputs wait.
    fn runs(&self, index: usize, now: Instant) -> bool {
        true
    }

    /// Returns the apparent sender and the recipient of a datagram, or `None` to lose it.
    fn route(&mut self, from: usize, to: Option<usize>, datagram: &Datagram) -> Option<(usize, usize)> {
        Some((from, to?))
    }

    /// Sees each dial as it begins. An error ends the dial with that outcome.
    fn dial(&mut self, dialler: &mut N, now: Instant, opening: &Packet) -> Result<(), Outcome> {
        Ok(())
    }

    fn aborted(&mut self, index: usize, abort: &Abort) {}

    /// Learns how many bytes of datagrams and dials an input has caused.
    fn collected(&mut self, bytes: usize) {}

    fn handle_timeout(&mut self, node: &mut N, now: Instant) {
        node.handle_timeout(now);
    }

    fn handle_packet(&mut self, node: &mut N, now: Instant, via: Via, packet: &[u8]) -> Reply {
        node.handle_packet(now, via, packet, &PeerIdentity::Plaintext)
    }

    fn handle_datagram(&mut self, node: &mut N, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected> {
        node.handle_datagram(now, from, datagram)
    }
}

/// A datagram on its way.
#[derive(Clone, Debug)]
pub(crate) struct Flight {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) payload: Vec<u8>,
}

/// A packet of a connection on its way.
#[derive(Clone, Debug)]
pub(crate) struct Packet {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) sender: Via,
    /// `None` if the packet opens the connection.
    pub(crate) receiver: Option<Via>,
    pub(crate) bytes: Bytes,
    /// Whether the sender closes the connection after this packet.
    pub(crate) is_last: bool,
    /// Whether the test has delivered a copy of it.
    pub(crate) is_copied: bool,
}

#[derive(Clone)]
pub(crate) struct Net<R, N = Node> {
    pub(crate) now: Instant,
    pub(crate) nodes: Vec<N>,
    /// The events that each node has emitted.
    pub(crate) events: Vec<Vec<Event>>,
    pub(crate) datagrams: VecDeque<Flight>,
    pub(crate) packets: Vec<Packet>,
    pub(crate) rules: R,
    /// The two ends of each open connection.
    connections: Vec<[(usize, Via); 2]>,
    /// Where each node is reached, even if it advertises another address later.
    addresses: Vec<Address>,
}

impl<R: Rules<N>, N: Driven> Net<R, N> {
    /// Connects nodes that were created at [`Instant::ZERO`].
    pub(crate) fn of(rules: R, nodes: impl IntoIterator<Item = N>) -> Self {
        let mut net = Net {
            now: Instant::ZERO,
            nodes: Vec::new(),
            events: Vec::new(),
            datagrams: VecDeque::new(),
            packets: Vec::new(),
            rules,
            connections: Vec::new(),
            addresses: Vec::new(),
        };
        nodes.into_iter().for_each(|node| net.add(node));
        net
    }

    pub(crate) fn add(&mut self, node: N) {
        self.addresses.push(node.node().id().gossip_advertise_addr().clone());
        self.nodes.push(node);
        self.events.push(Vec::new());
    }

    pub(crate) fn find(&self, address: &Address) -> Option<usize> {
        self.addresses.iter().position(|other| other == address)
    }

    /// The source of a node's packets. Nodes that advertise a name share one host.
    fn source(&self, index: usize) -> SocketAddr {
        let address = &self.addresses[index];
        address.to_socket_addr().unwrap_or((Ipv4Addr::LOCALHOST, address.port()).into())
    }

    fn note(mishap: Mishap, index: usize) {
        assert!(R::TOLERATED.contains(&mishap), "{mishap:?} at node {index}");
    }

    // ---- time ----

    /// Lets time pass, and delivers everything as soon as it is sent.
    pub(crate) fn run_for(&mut self, duration: Duration) {
        self.run_until(self.now + duration);
    }

    pub(crate) fn run_until(&mut self, end: Instant) {
        (0..self.nodes.len()).for_each(|index| self.collect(index));
        self.settle();
        while self.wake_next(end) {
            self.settle();
        }
    }

    /// Advances to the next timer and fires it, without delivering anything. If none is due by `end`, advances to `end` and
    /// returns `false`.
    pub(crate) fn wake_next(&mut self, end: Instant) -> bool {
        let running = (0..self.nodes.len()).filter(|index| self.rules.runs(*index, self.now));
        let next = running.filter_map(|index| Some((self.nodes[index].node().poll_timeout()?, index))).min();
        let Some((deadline, index)) = next.filter(|(deadline, _)| *deadline <= end) else {
            self.now = end;
            return false;
        };
        self.now = self.now.max(deadline);
        self.wake(index);
        true
    }

    /// Fires a node's timer, whether or not it is due.
    pub(crate) fn wake(&mut self, index: usize) {
        self.rules.handle_timeout(&mut self.nodes[index], self.now);
        self.collect(index);
    }

    // ---- outputs ----

    /// Gives a node an input or a command, and collects its outputs.
    pub(crate) fn input<T>(&mut self, index: usize, input: impl FnOnce(&mut N, Instant) -> T) -> T {
        let result = input(&mut self.nodes[index], self.now);
        self.collect(index);
        result
    }

    /// Queues what a node sends, cuts the connections that it aborts, and stores its events.
    pub(crate) fn collect(&mut self, index: usize) {
        if !self.rules.runs(index, self.now) {
            return;
        }

        let mut bytes = 0;
        while let Some(datagram) = self.nodes[index].poll_datagram() {
            bytes += datagram.payload.len();
            self.send_datagram(index, &datagram);
        }
        while let Some(transmit) = self.nodes[index].poll_transmit() {
            bytes += transmit.packet.len();
            self.send_opening(index, transmit);
        }
        self.rules.collected(bytes);

        while let Some(abort) = self.nodes[index].poll_abort() {
            self.rules.aborted(index, &abort);
            let is_aborted = |node, via: Via| node == index && via.exchange() == abort.exchange;
            let is_cut =
                |it: &Packet| is_aborted(it.from, it.sender) || it.receiver.is_some_and(|via| is_aborted(it.to, via));
            if let Some(position) = self.packets.iter().position(is_cut) {
                let packet = self.packets.swap_remove(position);
                self.lose_packet(&packet, Outcome::Failed);
            }
            self.hang_up(index, abort.exchange);
        }
        self.events[index].extend(std::iter::from_fn(|| self.nodes[index].poll_event()));
        while self.nodes[index].poll_response().is_some() {}
    }

    fn send_datagram(&mut self, from: usize, datagram: &Datagram) {
        let to = match &datagram.to {
            Recipient::Node(address) => self.find(address),
            Recipient::Source(source) => self.find(&(*source).into()),
        };
        if to.is_none() {
            Self::note(Mishap::UnknownAddress, from);
        }
        if let Some((from, to)) = self.rules.route(from, to, datagram) {
            self.datagrams.push_back(Flight { from, to, payload: datagram.payload.to_vec() });
        }
    }

    fn send_opening(&mut self, from: usize, Transmit { exchange, to, packet: bytes, .. }: Transmit) {
        let sender = Via::Dialled(exchange);
        let Some(to) = self.find(&to) else {
            Self::note(Mishap::UnknownAddress, from);
            return self.close(from, sender, Outcome::Refused);
        };
        let receiver =
            self.connections.iter().find(|[dialler, _]| *dialler == (from, sender)).map(|[_, (_, via)]| *via);
        let opening = Packet { from, to, sender, receiver, bytes, is_last: false, is_copied: false };
        match self.rules.dial(&mut self.nodes[from], self.now, &opening) {
            Ok(()) if receiver.is_some() && !self.nodes[from].handle_connected(self.now, exchange) => {
                self.close(from, sender, Outcome::Failed);
            }
            Ok(()) => self.packets.push(opening),
            Err(outcome) => self.close(from, sender, outcome),
        }
    }

    // ---- inputs ----

    /// Delivers all that is on its way and all that follows from it, datagrams first.
    pub(crate) fn settle(&mut self) {
        for _ in 0..MAX_DELIVERIES {
            if let Some(flight) = self.datagrams.pop_front() {
                self.deliver_datagram(&flight);
            } else if self.packets.is_empty() {
                return;
            } else {
                let packet = self.packets.remove(0);
                self.finish_exchange(packet);
            }
        }
        panic!("the nodes never stop sending");
    }

    pub(crate) fn deliver_datagram(&mut self, Flight { from, to, payload }: &Flight) {
        let source = self.source(*from);
        if self.rules.handle_datagram(&mut self.nodes[*to], self.now, source, payload).is_some() {
            Self::note(Mishap::Rejected, *to);
        }
        self.collect(*to);
    }

    /// Delivers a packet, and all that follow on its connection.
    pub(crate) fn finish_exchange(&mut self, mut packet: Packet) {
        while let Some(answer) = self.deliver_packet(&packet) {
            packet = answer;
        }
    }

    /// Delivers a packet, and closes the sides that are done. Returns the answer, for the caller to deliver or queue.
    #[must_use]
    pub(crate) fn deliver_packet(&mut self, packet: &Packet) -> Option<Packet> {
        let Packet { from, to, sender, is_last, .. } = *packet;
        let via = packet.receiver.or_else(|| self.connect(packet))?;
        let reply = self.rules.handle_packet(&mut self.nodes[to], self.now, via, &packet.bytes);
        let is_kept = reply.next == Next::Read && self.nodes[to].is_kept(via.exchange());
        self.collect(to);
        if reply.rejected.is_some() {
            Self::note(Mishap::Rejected, to);
        }

        if reply.packet.is_none() {
            if is_kept && !is_last {
                return None;
            }
            if reply.next == Next::Read && !is_kept {
                Self::note(Mishap::Waiting, to);
            }
            self.close(to, via, Outcome::Done);
        }
        if is_last {
            self.close(from, sender, Outcome::Done);
        } else if reply.packet.is_none() {
            self.close(from, sender, Outcome::Failed);
        }

        let (bytes, is_last) = (reply.packet?, reply.next == Next::Close);
        Some(Packet { from: to, to: from, sender: via, receiver: Some(sender), bytes, is_last, is_copied: false })
    }

    /// Establishes the connection of an opening packet, and returns the acceptor's exchange.
    fn connect(&mut self, &Packet { from, to, sender, .. }: &Packet) -> Option<Via> {
        let ip = self.source(from).ip();
        let Some(accepted) = self.input(to, |node, now| node.accept(now, ip)).map(Via::Accepted) else {
            Self::note(Mishap::NoRoom, to);
            self.close(from, sender, Outcome::Refused);
            return None;
        };
        if !self.input(from, |node, now| node.handle_connected(now, sender.exchange())) {
            Self::note(Mishap::Unwanted, from);
            self.close(from, sender, Outcome::Failed);
            self.close(to, accepted, Outcome::Failed);
            return None;
        }
        self.connections.push([(from, sender), (to, accepted)]);
        Some(accepted)
    }

    /// Ends a packet's connection on both sides, instead of delivering the packet.
    pub(crate) fn lose_packet(&mut self, packet: &Packet, outcome: Outcome) {
        self.close(packet.from, packet.sender, outcome);
        if let Some(receiver) = packet.receiver {
            self.close(packet.to, receiver, outcome);
        }
    }

    fn close(&mut self, index: usize, via: Via, outcome: Outcome) {
        self.input(index, |node, now| node.handle_closed(now, via.exchange(), outcome));
        self.hang_up(index, via.exchange());
    }

    /// Forgets a connection that a node has closed. If the peer keeps it, no packet would tell the peer, so this does.
    fn hang_up(&mut self, index: usize, exchange: ExchangeId) {
        let is_closed = |(node, via): &(usize, Via)| *node == index && via.exchange() == exchange;
        let Some(position) = self.connections.iter().position(|ends| ends.iter().any(is_closed)) else { return };
        for (peer, via) in self.connections.swap_remove(position) {
            if self.nodes[peer].is_kept(via.exchange()) && self.rules.runs(peer, self.now) {
                self.close(peer, via, Outcome::Done);
            }
        }
    }
}
