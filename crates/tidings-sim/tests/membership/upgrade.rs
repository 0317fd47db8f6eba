//! A rolling upgrade to the next revision of the dialect and back, while nodes keep writing.

use std::time::Duration;

use crate::common::*;
use tidings_core::{EventKind, NodeId};
use tidings_sim::World;

/// The bytes that a node of the next revision adds to its messages: its revision, and a field that is still unknown.
const NEXT_REVISION: &[u8] = &[
    0xf2, 0x06, 10, // TidingsPacketPb.tidings, 10 bytes: a second piece is merged with the first
    0x10, 3, // revision
    0xc2, 0x3e, 5, b'l', b'a', b't', b'e', b'r', // field 1000
];

/// Restarts one node a second so that it appends `adds` to its packets, while other nodes write. Updates `written` with
/// each node's latest value.
fn roll(world: &mut World, written: &mut [u64], adds: &'static [u8]) {
    let nodes = written.len();
    for index in 0..nodes {
        world.restart(index, wall_clock(world)).expect("a valid config");
        world.add_to_packets(index, adds);
        for step in 0..2 {
            let writer = (index * 7 + step * 13 + 1) % nodes;
            written[writer] += 1;
            set(world, writer, "count", &written[writer].to_string());
            world.run_until(world.now() + Duration::from_millis(500));
        }
        // A restarted node has lost its keys, so its application sets them again.
        set(world, index, "count", &written[index].to_string());
    }
}

/// Takes the death events since the last call, as text with the observer's index.
fn deaths(world: &mut World) -> Vec<String> {
    let events = world.take_events().into_iter().filter(|(_, event)| matches!(event.kind, EventKind::NodeDied { .. }));
    events.map(|(observer, event)| format!("node {observer}: {}", event.kind)).collect()
}

fn is_right(world: &World, written: &[u64]) -> bool {
    let ids: Vec<NodeId> =
        (0..written.len()).filter_map(|index| world.node(index)).map(|node| node.id().clone()).collect();
    let all: Vec<usize> = (0..written.len()).collect();
    let has_all = |observer: usize| {
        let mut counts = ids.iter().zip(written);
        counts.all(|(id, count)| *count == 0 || value(world, observer, id, "count") == Some(count.to_string()))
    };
    agree(world, &all) && all.iter().all(|observer| has_all(*observer))
}

fn roll_to_the_next_revision_and_back(seed: u64, nodes: usize) {
    let mut world = cluster(seed, nodes, |config| config.dialect = None);
    let mut written = vec![0; nodes];
    for adds in [NEXT_REVISION, &[]] {
        roll(&mut world, &mut written, adds);
        let within = Duration::from_secs(20);
        assert!(time_until(&mut world, within, |world| is_right(world, &written)).is_some(), "no convergence");
    }
    assert_eq!(deaths(&mut world), Vec::<String>::new());
}

#[test]
fn twelve_nodes_roll_to_the_next_revision_and_back() {
    roll_to_the_next_revision_and_back(1, 12);
}

#[test]
#[ignore = "takes a minute"]
fn a_hundred_nodes_roll_to_the_next_revision_and_back() {
    roll_to_the_next_revision_and_back(1, 100);
}
