//! A stranger invents many nodes, and the real nodes must not lose each other because of them.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, NodeId};
use tidings_sim::internal::Stranger;
use tidings_sim::{Lie, LinkConfig, World, address};

/// The index of the stranger's address.
const STRANGER: usize = 900;
/// A small member table suffices: only the fraction that invented nodes could fill matters.
const MAX_NODES: usize = 400;

fn small_tables(config: &mut Config) {
    config.limits.max_nodes = MAX_NODES;
    config.limits.max_forgotten_nodes = MAX_NODES;
}

/// Creates a stranger that reports `nodes` invented nodes twice a second, to one of the nodes in `tells`.
fn inventor(nodes: u32, beat: bool, tells: &[usize]) -> Stranger {
    let id = NodeId::new("stranger", 1, address(STRANGER));
    let mut stranger = Stranger::new(id, tells.iter().map(|index| address(*index)).collect());
    stranger.lies = vec![Lie::Invent { nodes, beat }];
    stranger.every = Duration::from_millis(500);
    stranger
}

/// Returns whether all of `nodes` consider each other live, regardless of other members.
fn know_each_other(world: &World, nodes: &[usize]) -> bool {
    most_missing(world, nodes) == 0
}

/// Takes the events that report a real node as dead, left or restarted.
fn wrong_obituaries(world: &mut World) -> Vec<String> {
    let told = obituaries(world).into_iter().map(|(index, kind)| format!("node {index}: {kind}"));
    told.filter(|text| !text.contains("invented") && !text.contains("stranger")).collect()
}

#[test]
fn forged_live_members_isolate_no_node() {
    let mut world = cluster(3, 5, |config| config.limits.max_nodes = 2_000);
    let all = [0, 1, 2, 3, 4];
    let stranger = world.add_stranger(inventor(1_500, true, &all));
    let end = world.now() + Duration::from_secs(40);
    let wrong = longest_wrong(&mut world, end, |world| know_each_other(world, &all));
    assert!(world.lies_told(stranger) > 40);
    assert!(live(&world, 0).len() > 1_000, "the invented nodes must be considered live: {}", live(&world, 0).len());
    assert_eq!((wrong, wrong_obituaries(&mut world)), (Duration::ZERO, Vec::new()));
}

#[test]
fn partition_heals_despite_forged_dead_members() {
    let mut world = cluster(5, 4, small_tables);
    let all = [0, 1, 2, 3];
    // The invented nodes become live, so they stay in the table after their death.
    let stranger = world.add_stranger(inventor(350, true, &all));
    world.run_until(world.now() + Duration::from_secs(10));
    world.retire(stranger);
    for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        world.network().cut(a, b);
        world.network().cut(b, a);
    }
    world.run_until(world.now() + Duration::from_secs(60));
    assert!(world.node(0).expect("a running node").dead_nodes().len() > 300, "dead invented nodes must remain");
    assert_eq!(most_missing(&world, &all), 2, "each half must consider the other dead");
    world.heal(LinkConfig::default());
    let healed = time_until(&mut world, Duration::from_secs(60), |world| know_each_other(world, &all));
    assert!(healed.is_some_and(|healed| healed < Duration::from_secs(40)), "healed after {healed:?}");
}

#[test]
fn rolling_restart_succeeds_with_tables_full_of_forged_members() {
    for beat in [false, true] {
        let mut world = cluster(7, 5, small_tables);
        let all = [0, 1, 2, 3, 4];
        let stranger = world.add_stranger(inventor(2 * u32::try_from(MAX_NODES).unwrap(), beat, &all));
        world.run_until(world.now() + Duration::from_secs(15));
        assert!(known(&world, 0) > 100, "{} known", known(&world, 0));
        for index in all {
            world.crash(index);
            world.run_until(world.now() + Duration::from_secs(3));
            let generation = wall_clock(&world);
            world.restart(index, generation).expect("a valid config");
            world.run_until(world.now() + Duration::from_secs(12));
        }
        world.retire(stranger);
        let found = time_until(&mut world, Duration::from_secs(60), |world| know_each_other(world, &all));
        assert!(found.is_some(), "beating: {beat}: {} missing", most_missing(&world, &all));
    }
}

// ---- default table sizes, with enough invented nodes to fill them ----

/// The default capacity of a member table.
const FULL: u32 = 20_000;

#[test]
fn table_full_of_forged_members_hides_no_restart() {
    for beat in [false, true] {
        let mut world = cluster(11, 4, |_| ());
        let all = [0, 1, 2, 3];
        // The stranger dials only node 0.
        let stranger = world.add_stranger(inventor(FULL, beat, &[0]));
        world.run_until(world.now() + Duration::from_secs(12));
        let known = known(&world, 0);
        assert!((2_000..=5_100).contains(&known), "invented nodes may fill at most a quarter of the table: {known}");
        for index in all {
            world.crash(index);
            world.run_until(world.now() + Duration::from_secs(2));
            let generation = wall_clock(&world);
            world.restart(index, generation).expect("a valid config");
            let back = time_until(&mut world, Duration::from_secs(20), |world| know_each_other(world, &all));
            assert!(back.is_some(), "beating: {beat}, node {index}: {} missing", most_missing(&world, &all));
        }
        assert!(world.lies_told(stranger) > 20);
    }
}

#[test]
fn partition_heals_with_tables_full_of_forged_members() {
    let mut world = cluster(12, 4, |_| ());
    let all = [0, 1, 2, 3];
    let stranger = world.add_stranger(inventor(FULL, true, &[0, 2]));
    world.run_until(world.now() + Duration::from_secs(10));
    for (a, b) in [(0, 2), (0, 3), (1, 2), (1, 3)] {
        world.network().cut(a, b);
        world.network().cut(b, a);
    }
    world.retire(stranger);
    world.run_until(world.now() + Duration::from_secs(40));
    assert_eq!(most_missing(&world, &all), 2, "each half must consider the other dead");
    assert!(known(&world, 0) > 1_000, "{} known", known(&world, 0));
    world.heal(LinkConfig::default());
    let healed = time_until(&mut world, Duration::from_secs(60), |world| know_each_other(world, &all));
    assert!(healed.is_some_and(|healed| healed < Duration::from_secs(40)), "healed after {healed:?}");
}
