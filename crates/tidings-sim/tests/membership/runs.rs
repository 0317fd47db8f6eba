//! Several runs of one name: concurrent runs, reused generations, and generations from the future.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Dialect, EventKind, NodeId};
use tidings_sim::{Listens, World};

fn is_conflict(kind: &EventKind) -> bool {
    matches!(kind, EventKind::NodeConflict { .. })
}

/// Runs a clone beside node 1 for 27 s. Returns the numbers of conflict events and of changes of its key `role`.
fn clone_war(listens: Listens) -> (usize, usize) {
    let mut world = cluster(1, 5, |_| ());
    set(&mut world, 1, "role", "the first");
    world.run_until(secs(20));
    world.take_events();
    let clone = world.add_clone(1, listens).expect("a valid config").expect("a running node");
    set(&mut world, clone, "role", "the clone");
    world.run_until(secs(47));
    let news: Vec<EventKind> = world.take_events().into_iter().map(|(_, event)| event.kind).collect();
    let changes = news.iter().filter(|kind| matches!(kind, EventKind::KeyChanged { key, .. } if **key == *"role"));
    (news.iter().filter(|kind| is_conflict(kind)).count(), changes.count())
}

#[test]
fn clones_sharing_an_address_are_distinguished_and_reported() {
    let (conflicts, changes) = clone_war(Listens::Shares);
    assert!(conflicts > 0 && changes <= 15, "{conflicts} conflict events, {changes} changes of one key");
}

#[test]
fn clone_taking_over_the_address_is_reported() {
    let (conflicts, changes) = clone_war(Listens::TakesOver);
    assert!(conflicts > 0 && changes <= 15, "{conflicts} conflict events, {changes} changes of one key");
}

#[test]
fn clone_dialling_from_elsewhere_is_reported() {
    let (conflicts, changes) = clone_war(Listens::Elsewhere);
    assert!(conflicts > 0 && changes <= 15, "{conflicts} conflict events, {changes} changes of one key");
}

#[test]
fn earlier_local_pause_does_not_make_restarts_conflicts() {
    let mut world = cluster(1, 5, |config| config.dialect = Some(Dialect::Tidings));
    world.pause(0);
    world.run_until(secs(30));
    world.resume(0);
    world.run_until(secs(60));
    world.take_events();
    world.crash(3);
    world.run_until(secs(61));
    let generation = wall_clock(&world);
    world.restart(3, generation).expect("a valid config");
    world.run_until(secs(80));
    let news: Vec<EventKind> = world.take_events().into_iter().map(|(_, event)| event.kind).collect();
    assert!(news.iter().any(|kind| matches!(kind, EventKind::NodeRestarted { .. })), "{news:?}");
    assert!(!news.iter().any(is_conflict), "{news:?}");
}

#[test]
fn reused_forgotten_generation_is_seen_immediately() {
    let mut world = cluster(1, 4, |config| {
        config.failure_detector.dead_node_grace_period = Duration::from_secs(60);
    });
    world.run_until(secs(300));
    let run = world.node(3).expect("a running node").id().clone();
    world.crash(3);
    world.run_until(secs(400));
    assert!((0..3).all(|index| known(&world, index) == 3), "node 3 must be forgotten");
    world.restart(3, run.generation_id()).expect("a valid config");
    let took = time_until(&mut world, Duration::from_secs(600), |world| agree(world, &[0, 1, 2, 3]));
    assert!(took.is_some_and(|took| took <= Duration::from_secs(10)), "it took {took:?}");
}

#[test]
fn restart_with_equal_version_count_replaces_old_values() {
    let mut world = cluster(1, 4, |_| ());
    set(&mut world, 3, "role", "old");
    world.run_until(secs(13));
    let run = world.node(3).expect("a running node").id().clone();
    world.crash(3);
    // Isolate the second run until its heartbeat has overtaken that of the first.
    world.network().separate(&[3], 1);
    world.restart(3, run.generation_id()).expect("a valid config");
    set(&mut world, 3, "role", "new");
    world.run_until(secs(80));
    world.network().heal();
    world.run_until(secs(120));
    let shown: Vec<_> = (0..4).map(|index| value(&world, index, &run, "role")).collect();
    assert_eq!(shown, vec![Some("new".to_string()); 4]);
}

#[test]
fn future_dated_generation_does_not_slow_later_restarts() {
    let mut world = cluster(1, 5, |_| ());
    const DAY: u64 = 24 * 3_600 * 1_000_000_000;
    let future = wall_clock(&world) + DAY;
    world.restart(4, future).expect("a valid config");
    world.run_until(secs(60));
    let mut took = Vec::new();
    for start in 1..=3 {
        world.run_until(secs(60 * start));
        let generation = wall_clock(&world);
        world.restart(4, generation).expect("a valid config");
        took.push(time_until(&mut world, Duration::from_secs(60), |world| agree(world, &[0, 1, 2, 3, 4])));
    }
    let is_quick = |took: &Option<Duration>| took.is_some_and(|took| took <= Duration::from_secs(4));
    assert!(took.iter().all(is_quick), "each start with the right clock took {took:?}");
}

#[test]
fn members_agree_on_the_winning_run_after_a_partition() {
    let mut world = cluster(1, 6, |_| ());
    world.run_until(secs(20));
    // Node 2 keeps running on one side. On the other side, a node with the same name starts at another address, with a
    // clock that is behind.
    world.network().separate(&[3, 4, 5, 6], 1);
    world.run_until(secs(50));
    let generation = wall_clock(&world) - 3_600_000_000_000;
    let mut config = config(6, generation);
    config.node_id = NodeId::new("node2", generation, tidings_sim::address(6));
    config.seeds = vec![tidings_sim::address(3)];
    world.add(config).expect("a valid config");
    world.run_until(secs(120));
    world.network().heal();
    world.run_until(secs(240));
    let counts = |world: &World, index: usize| live(world, index).into_iter().find(|id| id.name() == "node2");
    let seen: Vec<_> = [0, 1, 3, 4, 5].map(|index| counts(&world, index)).into();
    assert!(seen.iter().all(|id| id.is_some() && *id == seen[0]), "the live run of node2 at each node: {seen:?}");
}
