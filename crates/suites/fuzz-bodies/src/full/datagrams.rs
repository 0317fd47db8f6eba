//! Fuzzes three nodes whose datagrams are delivered, lost, repeated, misdirected, altered or forged. Anybody can do
//! that to a cluster without a key, and a holder of the key can do it to a cluster with one.

use std::iter::from_fn;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use tidings_core::internal::{Carriers, Datagram, NodeIo, Via};
use tidings_core::{Config, Dialect, Instant, Lifetime, Node, NodeId, Outcome, PeerIdentity, Recipient, invariants};

use super::net::{self, Flight, Mishap, Rules};

const NODES: usize = 3;
/// A small datagram limit, so that short inputs make exchanges fall back to connections.
const MAX_BYTES: usize = 300;
/// The most steps read from one input. Longer inputs are slower and find nothing more.
const MOST_STEPS: usize = 100;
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
    let mut net = Net::of(SizeLimit, (0..NODES).map(|number| node(number, 1, Instant::ZERO)));
    for _ in 0..200 {
        net.wait(Duration::from_millis(100));
        net.settle();
    }
    let is_formed = |node: &Node| node.live_nodes().len() == NODES && node.stats().datagrams_received > 0;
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

type Net = net::Net<SizeLimit>;

/// Checks the size of every datagram.
#[derive(Clone)]
struct SizeLimit;

impl Rules for SizeLimit {
    const TOLERATED: &[Mishap] = Mishap::ALL;

    fn route(&mut self, from: usize, to: Option<usize>, datagram: &Datagram) -> Option<(usize, usize)> {
        assert!(datagram.payload.len() <= MAX_BYTES, "a datagram of {} bytes", datagram.payload.len());
        Some((from, to?))
    }
}

impl Net {
    fn step(&mut self, what: u8, which: u8, (a, b): (u8, u8), bytes: &[u8]) {
        let index = |byte| usize::from(byte) % NODES;
        match (what, usize::from(which).checked_rem(self.datagrams.len())) {
            (WRITE, _) => {
                let (key, value) = (format!("key{}", a % 4), "v".repeat(usize::from(b) * 2));
                let _ = self.input(index(which), |node, now| node.set(now, &key, &value, Lifetime::Forever));
            }
            (WAIT, _) => (0..=b % 8).for_each(|_| self.wait(Duration::from_millis(u64::from(a) * 4))),
            (SETTLE, _) => self.settle(),
            (RESTART, _) => {
                let number = index(which);
                self.packets.retain(|opening| opening.from != number);
                self.input(number, |old, now| *old = node(number, old.id().generation_id() + 1, now));
            }
            (DELIVER, Some(at)) => self.datagrams.remove(at).iter().for_each(|flight| self.deliver_datagram(flight)),
            (LOSE, Some(at)) => drop(self.datagrams.remove(at)),
            (REPEAT, Some(at)) => self.datagrams.push_back(self.datagrams[at].clone()),
            (MISDIRECT, Some(at)) => (self.datagrams[at].from, self.datagrams[at].to) = (index(a), index(b)),
            (FORGE_SOURCE, Some(at)) => self.forge_source(&self.datagrams[at].clone()),
            (FLIP, Some(at)) => self.datagrams[at].payload.get_mut(usize::from(a)).into_iter().for_each(|it| *it ^= b),
            (REPLACE_END, Some(at)) => {
                self.datagrams[at].payload.truncate(a.into());
                self.datagrams[at].payload.extend(bytes);
            }
            (RESUME, Some(at)) => self.resume(&self.datagrams[at].clone(), a, bytes),
            _ => {}
        }
    }

    /// Checks the invariants of all nodes. Doing so after every node input would cost more than the inputs themselves.
    fn check(&self) {
        for node in &self.nodes {
            invariants::check(node).unwrap_or_else(|violation| panic!("{violation}"));
        }
    }

    fn wait(&mut self, time: Duration) {
        self.now += time;
        (0..NODES).for_each(|number| self.wake(number));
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
}

fn node(number: usize, generation: u64, now: Instant) -> Node {
    let mut config = Config::new(NodeId::new(format!("node{number}"), generation, socket(number).into()));
    config.dialect = Some(Dialect::Tidings);
    config.seeds = vec![socket((number + 1) % NODES).into()];
    let mut seed = [u8::try_from(number).expect("few nodes"); 32];
    seed[..8].copy_from_slice(&generation.to_le_bytes());
    let carriers = Carriers { max_datagram_bytes: MAX_BYTES, ..Carriers::PLAIN_TCP };
    Node::new(config, carriers, now, seed).expect("a valid config")
}

fn socket(number: usize) -> SocketAddr {
    (Ipv4Addr::new(10, 0, 0, u8::try_from(number + 1).expect("few nodes")), 7_000).into()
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
