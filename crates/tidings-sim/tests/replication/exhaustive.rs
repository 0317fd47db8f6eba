//! Explores every order of events up to a depth, with a few nodes, two keys, and packets that are reordered, lost or
//! delivered twice.
//!
//! The search branches by cloning real nodes. Two states are equal if their nodes and their packets in flight are
//! equal.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use tidings_core::internal::{Carriers, NodeIo};
use tidings_core::invariants::{self, Monitor};
use tidings_core::{Config, Dialect, Instant, Lifetime, Node, NodeId, Outcome};
use tidings_sim::{Random, address};

use crate::net::{Mishap, Net, Packet, Rules};

type State = Net<Past>;

/// What a state keeps of the path that led to it.
#[derive(Clone)]
struct Past {
    monitors: Vec<Monitor>,
    writes: usize,
}

impl Rules for Past {
    const TOLERATED: &[Mishap] = &[Mishap::NoRoom, Mishap::Unwanted, Mishap::Rejected];
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Wake(usize),
    Write(usize),
    Deliver(usize),
    /// Delivers a packet, and keeps a duplicate of it in flight.
    DeliverTwice(usize),
    Lose(usize),
}

impl State {
    fn new(count: usize) -> State {
        let mut random = Random::from_seed(1);
        let config = |index| {
            let mut config = Config::new(NodeId::new(format!("n{index}"), 1, address(index)));
            config.dialect = Some(Dialect::Aiocluster);
            config.seeds = (0..count).map(address).collect();
            // Use a grace period that ends within the search, and packets that hold only a few key-values.
            config.marked_for_deletion_grace_period = Duration::from_millis(1_500);
            config.max_payload_size = 512;
            config
        };
        let nodes = (0..count)
            .map(|i| Node::new(config(i), Carriers::PLAIN_TCP, Instant::ZERO, random.seed()).expect("a valid config"));
        Net::of(Past { monitors: vec![Monitor::default(); count], writes: 0 }, nodes)
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps: Vec<Step> = (0..self.packets.len()).flat_map(|p| [Step::Deliver(p), Step::Lose(p)]).collect();
        steps.extend((0..self.packets.len()).filter(|p| !self.packets[*p].is_copied).map(Step::DeliverTwice));
        // Limit concurrent exchanges: more of them only widen the search.
        if self.packets.len() < 2 {
            steps.extend((0..self.nodes.len()).map(Step::Wake));
        }
        if self.rules.writes < 4 {
            steps.push(Step::Write(self.rules.writes % 2));
        }
        steps
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Wake(index) => {
                self.now = self.now.max(self.nodes[index].poll_timeout().expect("a node always has a deadline"));
                self.wake(index);
            }
            Step::Write(index) => {
                // Node 0 sets and then deletes its key `a`. Node 1 sets its key `b` twice.
                let node = &mut self.nodes[index];
                match self.rules.writes {
                    0 => {
                        node.set(self.now, "a", "1", Lifetime::Forever).expect("a key within limits");
                    }
                    1 => {
                        node.set(self.now, "b", &"2".repeat(190), Lifetime::Forever).expect("a key within limits");
                    }
                    2 => {
                        node.delete(self.now, "a").expect("a key within limits");
                    }
                    _ => {
                        node.set(self.now, "b", "3", Lifetime::GracePeriod).expect("a key within limits");
                    }
                }
                self.rules.writes += 1;
                self.collect(index);
            }
            Step::Deliver(position) => {
                let packet = self.packets.swap_remove(position);
                self.deliver(&packet);
            }
            Step::DeliverTwice(position) => {
                self.packets[position].is_copied = true;
                self.deliver(&self.packets[position].clone());
            }
            Step::Lose(position) => {
                let packet = self.packets.swap_remove(position);
                self.lose_packet(&packet, Outcome::TimedOut);
            }
        }
        self.events.iter_mut().for_each(Vec::clear);
    }

    fn deliver(&mut self, packet: &Packet) {
        if let Some(answer) = self.deliver_packet(packet) {
            invariants::budget(&self.nodes[answer.from], &answer.bytes).expect("within its budget");
            self.packets.push(answer);
        }
    }

    /// Checks the invariants that must hold in every state.
    fn check(&mut self) -> Result<(), invariants::Violation> {
        for (node, monitor) in self.nodes.iter().zip(&mut self.rules.monitors) {
            invariants::check(node)?;
            monitor.observe(self.now, node)?;
            for owner in self.nodes.iter().filter(|owner| owner.id() != node.id()) {
                invariants::ownership(owner, node)?;
                invariants::prefix_completeness(owner, node)?;
            }
        }
        Ok(())
    }

    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for node in &self.nodes {
            format!("{node:?}").hash(&mut hasher);
        }
        format!("{:?} {:?}", self.now, self.packets).hash(&mut hasher);
        hasher.finish()
    }
}

/// Checks every state that is reachable from `start` in `depth` steps, and returns the number of states.
fn search(start: State, depth: usize) -> usize {
    let mut seen = BTreeSet::from([start.fingerprint()]);
    let mut front = vec![(start, Vec::new())];
    for _ in 0..depth {
        let mut next = Vec::new();
        for (state, path) in &front {
            for step in state.steps() {
                let mut after = state.clone();
                after.take(step);
                let mut path: Vec<Step> = path.clone();
                path.push(step);
                if let Err(violation) = after.check() {
                    panic!("{violation}, after {path:?}");
                }
                if seen.insert(after.fingerprint()) {
                    next.push((after, path));
                }
            }
        }
        front = next;
    }
    seen.len()
}

#[test]
fn short_interleavings_on_two_nodes_keep_invariants() {
    let states = search(State::new(2), 6);
    assert!(states > 1_000, "the search is smaller than it was: {states} states");
}

#[test]
#[ignore = "takes most of a minute"]
fn longer_interleavings_on_two_nodes_keep_invariants() {
    let states = search(State::new(2), 7);
    assert!(states > 2_000, "the search is smaller than it was: {states} states");
}

#[test]
fn interleavings_on_three_nodes_keep_invariants() {
    let states = search(State::new(3), 5);
    assert!(states > 500, "the search is smaller than it was: {states} states");
}
