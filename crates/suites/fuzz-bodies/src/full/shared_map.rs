//! Three replicas of the shared map, with writes, restarts, lost messages and a peer that sends any bytes.

use std::collections::VecDeque;
use std::time::Duration;

use tidings_core::internal::shared_map::{Output as ReplicaOutput, Replica};
use tidings_core::{Address, Instant, NodeId, SharedEntry};

const NAMES: [&str; 3] = ["a", "b", "c"];
const TAG: &[u8] = b"\xfftidings.shared\x01";

/// The most steps that are read from an input.
const MAX_STEPS: usize = 200;

/// Plays `data` as steps of four bytes. For a forged message or key, as many bytes follow as the last one says.
///
/// # Panics
///
/// Panics if a message exceeds its size, a table's counters are wrong, or the tables do not agree once the faults end.
pub fn shared_map(mut data: &[u8]) {
    let mut world = World::new();
    for _ in 0..MAX_STEPS {
        let Some((&[action, node, key, number], rest)) = data.split_first_chunk() else { break };
        let length = if action % 10 < 2 { rest.len().min(number.into()) } else { 0 };
        data = &rest[length..];
        world.step(action % 10, usize::from(node) % NAMES.len(), key, number, &rest[..length]);
    }

    // Gossip corrects the markers that restarts have left behind.
    (0..NAMES.len()).for_each(|node| world.spread_marker(node));

    // Forged messages may have left pulls that must time out, and offers go to random peers.
    for _ in 0..240 {
        // A replica whose first fetch was cut short waits for an operator, if all others are empty.
        world.replicas.iter_mut().for_each(|replica| replica.set_held(false));
        world.deliver_all();
        if world.agrees() {
            return;
        }
        world.pass(Duration::from_millis(500));
    }
    panic!("the tables differ two minutes after the last fault");
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let store = b"\x08\x07\x32\x08\x0a\x01k\x12\x01v\x18\x05\x38\x01";
    let long_writes: Vec<u8> = (0..8).flat_map(|key| [2, 0, key, 255]).collect();
    vec![
        ("forged_store", [&[0, 0, 1, 14], &store[..]].concat()),
        ("forged_key", [&[1, 0, 0, 7], &b"5 1 k=v"[..]].concat()),
        ("pages_after_a_restart", [&long_writes[..], &[5, 0, 1, 1, 6, 0, 0, 9, 9, 1, 0, 0, 3, 2, 1, 0]].concat()),
    ]
}

struct World {
    now: Instant,
    replicas: Vec<Replica>,
    /// The messages in transit, each with its sender and recipient.
    network: VecDeque<(usize, usize, Vec<u8>)>,
}

impl World {
    fn new() -> World {
        let mut world = World { now: Instant::ZERO, replicas: Vec::new(), network: VecDeque::new() };
        world.replicas = (0..NAMES.len()).map(|node| world.start(node, &[], false)).collect();
        world.pass(Duration::ZERO);
        world.deliver_all();
        world
    }

    fn start(&self, node: usize, saved: &[SharedEntry], is_restart: bool) -> Replica {
        let mut replica = Replica::new(&id(node), saved);
        // These markers may be wrong, as those of a process that has just ended are.
        others(node).for_each(|other| replica.insert_participant(&id(other), is_restart && other == 0));
        replica.set_synced(self.now, true);
        replica
    }

    fn step(&mut self, action: u8, node: usize, key: u8, number: u8, bytes: &[u8]) {
        let (now, replica) = (self.now, &mut self.replicas[node]);
        let name = key.to_string();
        let value = name.repeat(20 * usize::from(number));
        match action {
            0 => replica.handle_message(now, &id(usize::from(key) % NAMES.len()), &[TAG, bytes].concat()),
            1 => replica.handle_published(now, &id(usize::from(key) % NAMES.len()), &String::from_utf8_lossy(bytes)),
            2 => drop(replica.write(now, number.into(), &name, Some(&value), None)),
            3 => drop(replica.write(now, number.into(), &name, None, None)),
            4 => drop(replica.write(now, 0, &name, Some(&value), Some(1 << (number % 64)))),
            5 => {
                if let Some(entry) = replica.entries().get(usize::from(key)) {
                    replica.confirm(now, entry.clone(), 1 + usize::from(number % 2));
                }
            }
            6 => (0..number).for_each(|_| self.deliver()),
            7 => drop(self.network.remove(number.into())),
            8 => self.pass(Duration::from_millis(50 * u64::from(number))),
            _ => {
                let saved = if number.is_multiple_of(2) { Vec::new() } else { replica.entries() };
                self.replicas[node] = self.start(node, &saved, true);
            }
        }
        self.turn(node);
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        (0..NAMES.len()).for_each(|node| self.turn(node));
    }

    /// Takes a replica's outputs. What it publishes is lost, so that the repair has to do all the work.
    fn turn(&mut self, node: usize) {
        let replica = &mut self.replicas[node];
        replica.handle_timeout(self.now);
        assert!(replica.poll_timeout() > self.now, "the replica would spin");

        for output in replica.take_outputs() {
            match output {
                ReplicaOutput::Send { to, body } => {
                    assert!(body.len() <= 21_000, "a message of {} bytes", body.len());
                    let to = NAMES.iter().position(|name| *name == to.name()).expect("a known recipient");
                    self.network.push_back((node, to, body));
                }
                ReplicaOutput::Opened => self.spread_marker(node),
                _ => {}
            }
        }
    }

    fn spread_marker(&mut self, node: usize) {
        let is_open = self.replicas[node].is_open();
        others(node).for_each(|other| self.replicas[other].insert_participant(&id(node), is_open));
    }

    fn deliver(&mut self) {
        let Some((from, to, body)) = self.network.pop_front() else { return };
        self.replicas[to].handle_message(self.now, &id(from), &body);
        self.turn(to);
    }

    fn deliver_all(&mut self) {
        for _ in 0..100_000 {
            if self.network.is_empty() {
                return;
            }
            self.deliver();
        }
        panic!("the replicas never fall silent");
    }

    fn agrees(&self) -> bool {
        let entries = self.replicas[0].entries();
        let values = entries.iter().filter_map(|entry| Some(entry.key.len() + entry.value.as_ref()?.len()));
        let stats = self.replicas[0].stats();
        assert_eq!((stats.values, stats.bytes), (values.clone().count() as u64, values.sum::<usize>() as u64));
        assert_eq!(stats.values + stats.deletions, entries.len() as u64);

        self.replicas.iter().all(|replica| replica.is_open() && replica.entries() == entries)
    }
}

fn id(node: usize) -> NodeId {
    NodeId::new(NAMES[node], 1, Address::new("host", 1))
}

fn others(node: usize) -> impl Iterator<Item = usize> {
    (0..NAMES.len()).filter(move |other| *other != node)
}
