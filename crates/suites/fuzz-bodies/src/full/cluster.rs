//! Fuzzes a cluster of two to four nodes of both dialects with user calls, elapsed time, and packets that are
//! delivered, lost, repeated, altered or forged.

use std::time::Duration;

use tidings_core::internal::NodeIo;
use tidings_core::{Address, Dialect, Lifetime, Node, NodeId};

use super::world::{self, World};

/// The most steps read from one input. Longer inputs are slower and find nothing more.
const MOST_STEPS: usize = 200;

/// The step that injects a packet, whose length is the step's second argument and whose bytes follow.
///
/// An input is one byte that selects the nodes, then steps of four bytes: the action, the node, and two arguments.
pub(crate) const INJECT: u8 = 31;

/// Runs the steps encoded in `data` on a small cluster.
///
/// # Panics
///
/// Panics if a node breaks an invariant, or a step costs more work than its bytes allow.
pub fn cluster(data: &[u8]) {
    let Some((&kind, mut steps)) = data.split_first() else { return };
    let mut run = Run::new(kind);
    for _ in 0..MOST_STEPS {
        let Some(([what, node, a, b], rest)) = steps.split_first_chunk() else { break };
        let (packet, rest) = rest.split_at(if *what == INJECT { rest.len().min((*b).into()) } else { 0 });
        steps = rest;
        run.step(*what, usize::from(*node), *a, *b, packet);
        for index in 0..run.world.nodes.len() {
            run.world.check(index).unwrap_or_else(|violation| panic!("{violation}"));
        }
    }
}

struct Run {
    world: World,
    generation: u64,
}

impl Run {
    /// Creates the cluster. Two bits of `kind` give the number of nodes, and four select those that speak only
    /// aiocluster's dialect.
    fn new(kind: u8) -> Run {
        let count = 2 + usize::from(kind % 4).min(2);
        let world = World::new(count, 1, move |index, generation| {
            let mut config = world::config(index, generation, count);
            let speaks_one = (kind >> 2) & (1 << index) != 0;
            config.dialect = speaks_one.then_some(Dialect::Aiocluster);
            // Small limits, so that short inputs reach them.
            config.max_payload_size = if kind & 0x40 == 0 { 65_507 } else { 4_096 };
            config.marked_for_deletion_grace_period = Duration::from_secs(20);
            config.failure_detector.dead_node_grace_period = Duration::from_secs(60);
            config.limits.max_nodes = 8;
            config.limits.max_keys_per_node = 6;
            config.limits.max_queued_events = 16;
            config
        });
        Run { world, generation: 1 }
    }

    fn step(&mut self, what: u8, node: usize, a: u8, b: u8, packet: &[u8]) {
        let Run { world, generation } = self;
        let (now, index, number) = (world.now, node % world.nodes.len(), usize::from(a));
        let position = number.checked_rem(world.packets.len());
        let other = world.nodes[number % world.nodes.len()].id().clone();
        match (what, position) {
            (0..=9, _) => {
                command(&mut world.nodes[index], now, what, &other, (a, b));
                world.collect(index);
            }
            (10, _) => {
                *generation += 1;
                world.restart(index, *generation);
            }
            (11, _) => world.advance(Duration::from_millis(u64::from(a) * 4)),
            (12, _) => world.advance(Duration::from_millis(u64::from(a) * 250)),
            (13..=15, _) => holds(world.run(Duration::from_millis(u64::from(a) * 100))),
            (16..=24, Some(position)) => holds(world.deliver(position)),
            (25, Some(position)) => world.lose(position),
            (26, _) => {
                world.excuse_replay(number);
                holds(world.replay(number));
            }
            (27..=30, Some(position)) => world.alter(position, node, b),
            (INJECT, _) => holds(world.inject(index, packet)),
            _ => {}
        }
    }
}

fn holds(result: Result<(), tidings_core::invariants::Violation>) {
    result.unwrap_or_else(|violation| panic!("{violation}"));
}

/// Makes the API call that `what` selects on `node`, ignoring any error.
fn command(node: &mut Node, now: tidings_core::Instant, what: u8, other: &NodeId, (a, b): (u8, u8)) {
    let key = format!("key{}", a % 8);
    let body = vec![a; usize::from(b) * 16];
    match what {
        0 => {
            let lifetime = match b % 4 {
                0 => Lifetime::GracePeriod,
                1 => Lifetime::For(Duration::from_millis(u64::from(b) * 50)),
                _ => Lifetime::Forever,
            };
            let _ = node.set(now, &key, &"v".repeat(usize::from(b)), lifetime);
        }
        1 if b % 2 == 0 => drop(node.delete(now, &key)),
        1 => drop(node.delete_after_ttl(now, &key)),
        2 => drop(node.send(now, other, &body)),
        3 => drop(node.broadcast(now, &body)),
        4 => drop(node.query(now, &body, Duration::from_millis(u64::from(a) * 100))),
        5 => {
            while let Some(message) = node.receive(now) {
                let _ = node.answer(now, &message, &body);
            }
            while node.poll_response().is_some() {}
        }
        6 => drop(node.forget(now, other)),
        7 if b == 0 => node.leave(now),
        7 => drop(node.dial(now, other.gossip_advertise_addr())),
        8 => drop(node.set_advertise_addr(now, Address::new("127.0.0.1", 7_001 + u16::from(a % 6)))),
        _ => {
            node.republish(now);
            let _ = node.set_seeds(vec![other.gossip_advertise_addr().clone()]);
        }
    }
}

/// Returns seed inputs for native, aiocluster and mixed clusters.
#[must_use]
pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let input = |kind: u8, steps: &[[u8; 4]]| [&[kind][..], &steps.concat()].concat();
    const RUN: [u8; 4] = [13, 0, 60, 0];
    let talk = [
        RUN,
        [0, 0, 1, 40],
        [0, 1, 2, 9],
        RUN,
        [1, 0, 1, 0],
        [1, 1, 2, 1],
        [2, 0, 1, 4],
        [3, 1, 0, 4],
        [4, 0, 40, 1],
        RUN,
        [5, 1, 0, 1],
        RUN,
        [5, 0, 0, 1],
    ];
    let end = [RUN, [7, 1, 0, 0], RUN, [10, 1, 0, 0], [12, 0, 80, 0], RUN, [6, 0, 1, 0], [8, 0, 5, 0], RUN];
    let faults = [
        RUN,
        [0, 0, 3, 200],
        [12, 0, 8, 0],
        [27, 9, 0, 1],
        [16, 0, 0, 0],
        [27, 30, 0, 0x80],
        [16, 0, 0, 0],
        [25, 0, 0, 0],
        [26, 0, 2, 0],
        [26, 0, 3, 0],
        [9, 1, 0, 0],
        RUN,
    ];
    let strangers: Vec<u8> = crate::seeds::packets_of_both()
        .into_iter()
        .filter_map(|(_, packet)| Some([&[INJECT, 0, 0, u8::try_from(packet.len()).ok()?][..], &packet].concat()))
        .flatten()
        .collect();
    vec![
        ("talk_tidings", input(0, &talk)),
        ("talk_aiocluster", input(0x0c, &talk)),
        ("talk_mixed", input(0x06, &talk)),
        ("end_tidings", input(1, &end)),
        ("end_aiocluster", input(0x3d, &end)),
        ("end_mixed", input(0x42, &end)),
        ("faults_tidings", input(0x41, &faults)),
        ("faults_mixed", input(0x09, &faults)),
        ("strangers_tidings", [&input(0, &[RUN])[..], &strangers].concat()),
        ("strangers_aiocluster", [&input(0x0c, &[RUN])[..], &strangers].concat()),
    ]
}
