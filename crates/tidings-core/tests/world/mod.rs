//! A few nodes and the packets between them, each of which a test may deliver, lose, or deliver once more.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};
use tidings_core::internal::{Carriers, NodeIo, Reply, Via};
use tidings_core::invariants::{self, Monitor, Violation};
use tidings_core::{Address, Config, Dialect, EventKind, Instant, Node, NodeId, Outcome, PeerIdentity, Work};

use super::net::{Mishap, Net, Packet, Rules};

const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

pub(crate) type World = Net<Checks>;

/// Checks every input against the invariants, and keeps what restarts and replays need.
pub(crate) struct Checks {
    make: Box<dyn Fn(usize, u64) -> Config>,
    monitors: Vec<Monitor>,
    /// Packets that were delivered and when, to be delivered again.
    delivered: Vec<(Instant, Packet)>,
    /// Every packet was written by the node that sent it, so nobody holds anything of a node that it did not say.
    is_honest: bool,
    rng: ChaCha8Rng,
}

impl Checks {
    fn new_node(&mut self, now: Instant, index: usize, generation: u64) -> Node {
        let mut seed = [0; 32];
        self.rng.fill_bytes(&mut seed);
        // The faults copy, forge and reorder packets, which a kept connection would carry into its next exchange.
        let mut config = (self.make)(index, generation);
        (config.detect_refusals, config.reuse_connections) = (false, false);
        Node::new(config, Carriers::PLAIN_TCP, now, seed).expect("a valid config")
    }
}

impl Rules for Checks {
    const TOLERATED: &[Mishap] = Mishap::ALL;

    fn handle_timeout(&mut self, node: &mut Node, now: Instant) {
        let before = node.stats().work;
        node.handle_timeout(now);
        // There are few nodes to look at.
        let work = node.stats().work - before;
        assert!(work.total() <= Work::MAX_PER_INPUT, "a timer of {} costs {work:?}", node.id());
    }

    fn handle_packet(&mut self, node: &mut Node, now: Instant, via: Via, packet: &[u8]) -> Reply {
        let (after, reply) = invariants::rejection(now, node, via, packet).unwrap_or_else(|found| panic!("{found}"));
        node.handle_packet(now, via, packet, &PeerIdentity::default());
        invariants::determinism(now, &after, node).unwrap_or_else(|found| panic!("{found}"));
        reply
    }
}

/// The address of the node with this index.
pub(crate) fn address(index: usize) -> Address {
    Address::new("127.0.0.1", 7001 + u16::try_from(index).expect("few nodes"))
}

/// The config of a node called `node<index>`, with all nodes' addresses as seeds.
pub(crate) fn config(index: usize, generation: u64, nodes: usize) -> Config {
    let mut config = Config::new(NodeId::new(format!("node{index}"), generation, address(index)));
    config.dialect = Some(Dialect::Aiocluster);
    config.seeds = (0..nodes).map(address).collect();
    config
}

impl World {
    /// `count` nodes, whose configs `make` gives from their index and generation.
    pub(crate) fn new(count: usize, seed: u64, make: impl Fn(usize, u64) -> Config + 'static) -> World {
        let mut checks = Checks {
            make: Box::new(make),
            monitors: vec![Monitor::default(); count],
            delivered: Vec::new(),
            is_honest: true,
            rng: ChaCha8Rng::seed_from_u64(seed),
        };
        let nodes: Vec<Node> = (0..count).map(|index| checks.new_node(Instant::ZERO, index, 1)).collect();
        Net::of(checks, nodes)
    }

    /// Stops a node at once and starts it again with nothing but its config.
    pub(crate) fn restart(&mut self, index: usize, generation: u64) {
        while let Some(position) = self.packets.iter().position(|p| p.from == index || p.to == index) {
            self.lose(position);
        }
        self.nodes[index] = self.rules.new_node(self.now, index, generation);
        self.rules.monitors[index] = Monitor::default();
        self.events[index].clear();
    }

    /// Lets time pass and the timers fire that come due in it. Packets stay where they are.
    pub(crate) fn advance(&mut self, duration: Duration) {
        let (end, mut fired) = (self.now + duration, 0);
        while self.wake_next(end) {
            fired += 1;
            assert!(fired <= 1_000 + duration.as_millis(), "a timer fires again and again");
        }
    }

    /// Delivers one of the packets on their way.
    pub(crate) fn deliver(&mut self, position: usize) -> Result<(), Violation> {
        const MAX_REPLAYS: usize = 64;
        let packet = self.packets.swap_remove(position);
        if self.rules.delivered.len() < MAX_REPLAYS {
            self.rules.delivered.push((self.now, packet.clone()));
        }
        let answer = self.deliver_packet(&packet);
        self.packets.extend(answer);
        self.check(packet.to)
    }

    /// Delivers a packet of the past once more: on its old exchange if that is still open, else on one of its own.
    pub(crate) fn replay(&mut self, position: usize) -> Result<(), Violation> {
        if self.rules.delivered.is_empty() {
            return Ok(());
        }
        let (_, packet) = self.rules.delivered[position % self.rules.delivered.len()].clone();
        let old = packet.receiver.filter(|_| position.is_multiple_of(2));
        self.hand_in_alone(packet.to, old, &packet.bytes)
    }

    /// Starts the monitors again if the packet that `replay` would deliver is older than a grace period. A node is
    /// remembered for two after it was forgotten, and others may have listed it for longer. So the packet may bring it
    /// back.
    #[allow(dead_code, reason = "most tests end before nodes forget the forgotten")]
    pub(crate) fn excuse_replay(&mut self, position: usize) {
        let grace = self.nodes[0].config().failure_detector.dead_node_grace_period;
        let delivered =
            position.checked_rem(self.rules.delivered.len()).map(|position| self.rules.delivered[position].0);
        if delivered.is_some_and(|at| self.now > at + grace) {
            self.rules.monitors.fill(Monitor::default());
        }
    }

    /// Changes a packet on its way: the byte at this place, counted round and round.
    #[allow(dead_code, reason = "most tests know only honest nodes")]
    pub(crate) fn alter(&mut self, position: usize, place: usize, by: u8) {
        let mut packet = self.packets[position].bytes.to_vec();
        let len = packet.len().max(1);
        if let Some(byte) = packet.get_mut(place % len) {
            *byte ^= by;
        }
        self.packets[position].bytes = packet.into();
        self.rules.is_honest = false;
    }

    /// Somebody who is no node connects and sends this.
    #[allow(dead_code, reason = "most tests know only honest nodes")]
    pub(crate) fn inject(&mut self, index: usize, packet: &[u8]) -> Result<(), Violation> {
        self.rules.is_honest = false;
        self.hand_in_alone(index, None, packet)
    }

    /// Hands a packet to a node, on this exchange or on one of its own, and sends no answer.
    fn hand_in_alone(&mut self, index: usize, old: Option<Via>, packet: &[u8]) -> Result<(), Violation> {
        let via = match old {
            Some(via) => via,
            None => match self.nodes[index].accept(self.now, LOCALHOST) {
                Some(id) => Via::Accepted(id),
                None => return Ok(()),
            },
        };
        let (after, _) = invariants::rejection(self.now, &self.nodes[index], via, packet)?;
        self.nodes[index] = after;
        if old.is_none() {
            self.nodes[index].handle_closed(self.now, via.exchange(), Outcome::Failed);
        }
        self.collect(index);
        self.check(index)
    }

    /// Loses one of the packets on their way; both sides see the connection break.
    pub(crate) fn lose(&mut self, position: usize) {
        let packet = self.packets.swap_remove(position);
        self.lose_packet(&packet, Outcome::Failed);
    }

    /// What holds for one node at any time, and between it and its owners.
    pub(crate) fn check(&mut self, index: usize) -> Result<(), Violation> {
        let node = &self.nodes[index];
        invariants::check(node)?;
        if !self.rules.is_honest {
            return Ok(());
        }
        self.rules.monitors[index].observe(self.now, node)?;
        for owner in self.nodes.iter().filter(|owner| owner.id() != node.id()) {
            invariants::isolation(owner, node)?;
            let run = |node: &Node| node.id().generation_id() < SAME_GENERATION;
            if run(owner) && run(node) {
                invariants::ownership(owner, node)?;
                invariants::prefix_completeness(owner, node)?;
            }
        }
        Ok(())
    }

    /// Delivers everything, in order, for so long.
    pub(crate) fn run(&mut self, duration: Duration) -> Result<(), Violation> {
        let end = self.now + duration;
        while self.now < end {
            self.advance(Duration::from_millis(100));
            while !self.packets.is_empty() {
                self.deliver(0)?;
            }
        }
        Ok(())
    }

    /// The events of a node that are not about keys, as text.
    #[allow(dead_code, reason = "not every test that shares this world reads events")]
    pub(crate) fn membership_events(&self, index: usize) -> Vec<String> {
        let events = self.events[index].iter();
        let events = events.filter(|event| !matches!(event.kind, EventKind::KeyChanged { .. }));
        events.map(|event| event.kind.to_string()).collect()
    }
}

/// Generations from here on mark a node that was restarted with the generation it had: for a moment its peers know more
/// of it than it does.
pub(crate) const SAME_GENERATION: u64 = 1_000_000;

/// The id that a node of this index and generation has.
#[allow(dead_code, reason = "not every test that shares this world names nodes")]
pub(crate) fn id(index: usize, generation: u64) -> NodeId {
    NodeId::new(format!("node{index}"), generation, address(index))
}

/// Tells a test where it went wrong.
impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut states = BTreeMap::new();
        for node in &self.nodes {
            states.insert(node.id().to_string(), node.snapshot(self.now));
        }
        write!(f, "{states:#?}")
    }
}
