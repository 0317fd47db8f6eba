//! Fuzzes three nodes whose datagrams are delivered, lost, repeated, misdirected, altered or forged. Anybody can do
//! that to a cluster without a key, and a holder of the key can do it to a cluster with one.

use std::iter::from_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use tidings_core::{
    Config, Datagram, Dialect, Instant, Lifetime, Node, NodeId, Outcome, PeerIdentity, Recipient, Transmit, Via,
    invariants,
};

const NODES: u8 = 3;
/// A small datagram limit, so that short inputs make exchanges fall back to connections.
const MAX_BYTES: usize = 300;
/// The most steps read from one input. Longer inputs are slower and find nothing more.
const MOST_STEPS: usize = 100;
/// The most deliveries without time passing. More means that the nodes answer each other endlessly.
const MOST_AT_ONCE: usize = 10_000;
/// The length of a datagram's header: its kind and its exchange number.
const HEADER: usize = 5;

// The actions of a step. Three arguments follow, of which the first selects a node or a datagram in flight.
const WRITE: u8 = 0;
const WAIT: u8 = 1;
const SETTLE: u8 = 2;
const DELIVER: u8 = 3;
const LOSE: u8 = 4;
const REPEAT: u8 = 5;
const MISDIRECT: u8 = 6;
const FORGE_SOURCE: u8 = 7;
const FLIP: u8 = 8;
const RESTART: u8 = 9;
// These two actions are followed by a payload, whose length is their last argument.
const REPLACE_END: u8 = 10;
const RESUME: u8 = 11;
const KINDS: u8 = 12;

static FORMED: LazyLock<Net> = LazyLock::new(|| {
    let nodes = (0..NODES).map(|number| node(number, 1, Instant::ZERO)).collect();
    let mut net = Net { now: Instant::ZERO, nodes, flights: Vec::new(), transmits: Vec::new() };
    for _ in 0..200 {
        net.wait(Duration::from_millis(100));
        net.settle();
    }
    let is_formed = |node: &Node| node.live_nodes().len() == usize::from(NODES) && node.stats().datagrams_received > 0;
    assert!(net.nodes.iter().all(is_formed));
    net
});

/// Runs the steps encoded in `data` on three nodes that gossip by datagram.
///
/// # Panics
///
/// Panics if a node breaks an invariant, sends an oversized datagram, or sends a forged source more bytes than it
/// received from that source.
pub fn datagrams(mut data: &[u8]) {
    let mut net = FORMED.clone();
    for _ in 0..MOST_STEPS {
        let Some((&[what, which, a, b], rest)) = data.split_first_chunk() else { break };
        let what = what % KINDS;
        let (bytes, rest) = rest.split_at(if what >= REPLACE_END { rest.len().min(b.into()) } else { 0 });
        data = rest;
        net.step(what, which, (a, b), bytes);
        net.check();
    }
    net.settle();
    net.check();
}

#[derive(Clone)]
struct Net {
    now: Instant,
    nodes: Vec<Node>,
    flights: Vec<Flight>,
    /// The pending dials, each with the number of the dialling node.
    transmits: Vec<(u8, Transmit)>,
}

/// A datagram in flight.
#[derive(Clone)]
struct Flight {
    from: u8,
    to: u8,
    payload: Vec<u8>,
}

impl Net {
    fn step(&mut self, what: u8, which: u8, (a, b): (u8, u8), bytes: &[u8]) {
        match (what, usize::from(which).checked_rem(self.flights.len())) {
            (WRITE, _) => {
                let (key, value) = (format!("key{}", a % 4), "v".repeat(usize::from(b) * 2));
                let _ = self.input(which % NODES, |node, now| node.set(now, &key, &value, Lifetime::Forever));
            }
            (WAIT, _) => (0..=b % 8).for_each(|_| self.wait(Duration::from_millis(u64::from(a) * 4))),
            (SETTLE, _) => self.settle(),
            (RESTART, _) => {
                let number = which % NODES;
                self.transmits.retain(|(dialler, _)| *dialler != number);
                self.input(number, |old, now| *old = node(number, old.id().generation_id() + 1, now));
            }
            (DELIVER, Some(at)) => self.deliver(at),
            (LOSE, Some(at)) => drop(self.flights.remove(at)),
            (REPEAT, Some(at)) => self.flights.push(self.flights[at].clone()),
            (MISDIRECT, Some(at)) => (self.flights[at].from, self.flights[at].to) = (a % NODES, b % NODES),
            (FORGE_SOURCE, Some(at)) => self.forge_source(&self.flights[at].clone()),
            (FLIP, Some(at)) => self.flights[at].payload.iter_mut().skip(a.into()).take(1).for_each(|byte| *byte ^= b),
            (REPLACE_END, Some(at)) => {
                self.flights[at].payload.truncate(a.into());
                self.flights[at].payload.extend(bytes);
            }
            (RESUME, Some(at)) => self.resume(&self.flights[at].clone(), a, bytes),
            _ => {}
        }
    }

    /// Checks the invariants of all nodes. Doing so after every node input would cost more than the inputs themselves.
    fn check(&self) {
        for node in &self.nodes {
            invariants::check(node).unwrap_or_else(|violation| panic!("{violation}"));
        }
    }

    /// Applies `input` to a node, and queues the datagrams and dials that result.
    fn input<T>(&mut self, number: u8, input: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let node = &mut self.nodes[usize::from(number)];
        let output = input(node, self.now);
        for Datagram { to, payload, .. } in from_fn(|| node.poll_datagram()) {
            assert!(payload.len() <= MAX_BYTES, "a datagram of {} bytes", payload.len());
            let to = match to {
                Recipient::Node(address) => address.to_socket_addr(),
                Recipient::Source(source) => Some(source),
            };
            self.flights.extend(to.and_then(node_at).map(|to| Flight { from: number, to, payload: payload.to_vec() }));
        }
        self.transmits.extend(from_fn(|| node.poll_transmit()).map(|transmit| (number, transmit)));
        while node.poll_event().is_some() || node.poll_abort().is_some() || node.poll_carried().is_some() {}
        output
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        (0..NODES).for_each(|number| self.input(number, Node::handle_timeout));
    }

    /// Delivers all pending datagrams and dials, and everything that they trigger.
    fn settle(&mut self) {
        for _ in 0..MOST_AT_ONCE {
            if !self.flights.is_empty() {
                self.deliver(0);
            } else if let Some((dialler, transmit)) = self.transmits.pop() {
                self.connect(dialler, transmit);
            } else {
                return;
            }
        }
        panic!("the nodes never stop sending");
    }

    fn deliver(&mut self, at: usize) {
        let Flight { from, to, payload } = self.flights.remove(at);
        self.input(to, |node, now| node.handle_datagram(now, socket(from), &payload));
    }

    /// Delivers a copy of a datagram from a forged address, and checks that the reply is no larger. Datagrams to other
    /// nodes are dropped.
    fn forge_source(&mut self, Flight { to, payload, .. }: &Flight) {
        let forged = socket(NODES);
        self.input(*to, |node, now| {
            node.handle_datagram(now, forged, payload);
            let answers = from_fn(|| node.poll_datagram()).filter(|answer| answer.to == Recipient::Source(forged));
            let sent: usize = answers.map(|answer| answer.payload.len()).sum();
            assert!(sent <= payload.len(), "{sent} bytes in answer to {}", payload.len());
        });
    }

    /// Makes a datagram's recipient dial its sender and continue their exchange with arbitrary bytes.
    fn resume(&mut self, flight: &Flight, kind: u8, bytes: &[u8]) {
        let packet = [&[kind], flight.payload.get(1..HEADER).unwrap_or_default(), bytes].concat();
        self.input(flight.from, |node, now| {
            let Some(exchange) = node.accept(now, socket(flight.to).ip()) else { return };
            let _ = node.handle_packet(now, Via::Accepted(exchange), &packet, &PeerIdentity::Plaintext);
            node.handle_closed(now, exchange, Outcome::Failed);
        });
    }

    fn connect(&mut self, dialler: u8, Transmit { exchange, to, packet, .. }: Transmit) {
        let accept = |to| Some((to, self.input(to, |node, now| node.accept(now, socket(dialler).ip()))?));
        let Some((acceptor, accepted)) = to.to_socket_addr().and_then(node_at).and_then(accept) else {
            return self.input(dialler, |node, now| node.handle_closed(now, exchange, Outcome::Refused));
        };
        let sides = [(acceptor, Via::Accepted(accepted)), (dialler, Via::Dialled(exchange))];
        let mut next = self.input(dialler, |node, now| node.handle_connected(now, exchange)).then_some(packet);
        for (number, via) in sides.into_iter().cycle() {
            let Some(packet) = next else { break };
            next =
                self.input(number, |node, now| node.handle_packet(now, via, &packet, &PeerIdentity::Plaintext)).packet;
        }
        for (number, via) in sides {
            self.input(number, |node, now| node.handle_closed(now, via.exchange(), Outcome::Done));
        }
    }
}

fn node(number: u8, generation: u64, now: Instant) -> Node {
    let mut config = Config::new(NodeId::new(format!("node{number}"), generation, socket(number).into()));
    config.dialect = Some(Dialect::Tidings);
    config.seeds = vec![socket((number + 1) % NODES).into()];
    let mut seed = [number; 32];
    seed[..8].copy_from_slice(&generation.to_le_bytes());
    let mut node = Node::new(config, now, seed).expect("a valid config");
    node.set_max_datagram_bytes(now, MAX_BYTES);
    node
}

fn socket(number: u8) -> SocketAddr {
    (Ipv4Addr::new(10, 0, 0, number + 1), 7_000).into()
}

fn node_at(address: SocketAddr) -> Option<u8> {
    (0..NODES).find(|number| socket(*number) == address)
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    const SECOND: [u8; 4] = [WAIT, 0, 250, 0];
    const FIRST: [u8; 4] = [DELIVER, 0, 0, 0];
    const ALL: [u8; 4] = [SETTLE, 0, 0, 0];
    vec![
        ("news", [[WRITE, 0, 0, 5], SECOND, ALL, [WRITE, 1, 0, 250], SECOND, ALL, SECOND].concat()),
        ("lost", [SECOND, [LOSE, 0, 0, 0], FIRST, [WAIT, 0, 50, 7], ALL, SECOND].concat()),
        ("repeated", [SECOND, [REPEAT, 0, 0, 0], FIRST, [REPEAT, 3, 0, 0], [MISDIRECT, 1, 2, 1]].concat()),
        ("forged", [SECOND, [FORGE_SOURCE, 0, 0, 0], FIRST, [FORGE_SOURCE, 2, 0, 0]].concat()),
        ("altered", [SECOND, [FLIP, 0, 0, 0x18], [FLIP, 1, 20, 1], [REPLACE_END, 2, 9, 4], *b"\x0a\x02hi"].concat()),
        ("restarted", [SECOND, [RESTART, 1, 0, 0], ALL, SECOND, ALL, SECOND].concat()),
        (
            "resumed",
            [[WRITE, 0, 0, 250], SECOND, FIRST, FIRST, FIRST, [RESUME, 0, 0x37, 0], [RESUME, 1, 0x37, 0]].concat(),
        ),
    ]
}
