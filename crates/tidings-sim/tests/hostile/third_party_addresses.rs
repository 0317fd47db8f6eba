//! A stranger reports members at a third party's addresses. The cluster must dial those addresses only rarely.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Instant, NodeId};
use tidings_sim::internal::Stranger;
use tidings_sim::{Lie, World, address};

const NODES: usize = 10;
const STRANGER: usize = 900;

/// Returns how often all nodes together have dialled addresses that are known only second-hand.
fn unproven_dials(world: &World) -> u64 {
    (0..NODES).filter_map(|index| world.node(index)).map(|node| node.stats().dials_unproven).sum()
}

fn inventor(nodes: u32, most: u64) -> Stranger {
    let id = NodeId::new("stranger", 1, address(STRANGER));
    let mut stranger = Stranger::new(id, (0..NODES).map(address).collect());
    stranger.lies = vec![Lie::Invent { nodes, beat: true }];
    stranger.most = most;
    stranger
}

/// Runs the stranger for an hour, and returns how often its invented members were dialled.
fn dialled_in_an_hour(stranger: Stranger) -> u64 {
    let mut world = cluster(1, NODES, |_| ());
    let before = unproven_dials(&world);
    let stranger = world.add_stranger(stranger);
    world.run_until(world.now() + Duration::from_secs(3_600));
    assert!(world.lies_told(stranger) > 0);
    let names = live_names(&world, 0);
    assert!((0..NODES).all(|index| names.contains(&format!("node{index}"))), "the members are live: {names:?}");
    let ended = obituaries(&mut world);
    let honest: Vec<_> = ended.iter().filter(|(_, kind)| kind.to_string().contains("node")).collect();
    assert!(honest.is_empty(), "{honest:?}");
    unproven_dials(&world) - before
}

#[test]
#[ignore = "takes half a minute"]
fn forged_packet_causes_few_dials_to_a_third_party() {
    let dialled = dialled_in_an_hour(inventor(50, 1));
    assert!(dialled <= 400, "{dialled} dials");
}

#[test]
#[ignore = "takes half a minute"]
fn dials_to_continuously_forged_members_are_rate_limited() {
    // Each of the ten nodes may dial 16 times, and once more every 16 rounds. The limit also allows for dials in
    // progress.
    let dialled = dialled_in_an_hour(inventor(50, u64::MAX));
    assert!((100..=2_800).contains(&dialled), "{dialled} dials");
}

#[test]
fn dead_members_address_is_dialled_with_growing_backoff() {
    let mut world = cluster(1, 3, |config| config.seeds.truncate(1));
    world.crash(2);
    world.run_until(Instant::from_secs(60));
    let failed = |world: &World| world.node(1).map_or(0, |node| node.stats().exchanges_failed);
    let before = failed(&world);
    world.run_until(Instant::from_secs(660));
    let dialled = failed(&world) - before;
    assert!((20..=100).contains(&dialled), "{dialled} dials in 600 rounds");
}
