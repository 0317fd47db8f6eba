//! On a path that drops long packets, short values still arrive, and the node reports that key-values are missing.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Dialect, Lifetime};
use tidings_sim::{LinkConfig, World, address};

/// The longest packet that the path carries, about the size of one TCP segment.
const LONGEST: usize = 1_400;

fn add(world: &mut World, index: usize) {
    let mut config = config(index, 1);
    config.dialect = Some(Dialect::Tidings);
    config.seeds = vec![address(0), address(1)];
    assert_eq!(world.add(config).expect("a valid config"), index);
}

fn cluster_of(nodes: usize) -> World {
    let mut world = World::new(1, LinkConfig::default());
    (0..nodes).for_each(|index| add(&mut world, index));
    world.run_until(secs(10));
    world
}

fn shows(world: &World, index: usize, owner: usize, key: &str) -> Option<usize> {
    value(world, index, &id(owner, 1), key).map(|value| value.len())
}

/// Returns the owner whose key-values the node `index` lacks, and for how many seconds.
fn missing(world: &World, index: usize) -> Option<(String, u64)> {
    let (owner, missing_for) = world.node(index)?.missing_key_values(world.local_now(index))?;
    Some((owner.name().to_string(), missing_for.as_secs()))
}

#[test]
fn undeliverable_long_value_is_reported_and_blocks_no_others() {
    let mut world = cluster_of(5);
    world.network().set_longest_packet(4, Some(LONGEST));
    set(&mut world, 0, "long", &"v".repeat(5_000));
    set(&mut world, 0, "short", "first");
    let took = time_until(&mut world, Duration::from_secs(60), |world| shows(world, 4, 0, "short").is_some());
    assert!(took.is_some_and(|took| took <= Duration::from_secs(8)), "{took:?}");
    assert_eq!((shows(&world, 3, 0, "long"), shows(&world, 4, 0, "long")), (Some(5_000), None));
    // Later changes and deletions arrive too.
    for round in 0..3 {
        set(&mut world, 0, "short", &format!("again {round}"));
        world.delete(0, &format!("key {}", round - 1));
        set(&mut world, 0, &format!("key {round}"), "");
        let expected = Some(format!("again {round}"));
        let is_there = |world: &World| {
            let has = |key: i32| value(world, 4, &id(0, 1), &format!("key {key}")).is_some();
            value(world, 4, &id(0, 1), "short") == expected && has(round) && !has(round - 1)
        };
        let took = time_until(&mut world, Duration::from_secs(60), is_there);
        assert!(took.is_some_and(|took| took <= Duration::from_secs(12)), "{round}: {took:?}");
    }
    world.run_until(secs(120));
    assert!(missing(&world, 4).is_some_and(|(owner, secs)| owner == "node0" && secs > 20), "{:?}", missing(&world, 4));
    assert!((0..4).all(|index| missing(&world, index).is_none()));
    world.network().heal();
    let took = time_until(&mut world, Duration::from_secs(120), |world| shows(world, 4, 0, "long") == Some(5_000));
    assert!(took.is_some_and(|took| took <= Duration::from_secs(12)), "{took:?}");
    world.run_until(world.now() + Duration::from_secs(5));
    assert_eq!((missing(&world, 4), wrong_values(&world, &[0, 1, 2, 3, 4])), (None, None));
}

#[test]
fn newcomer_gets_short_values_when_long_packets_are_dropped() {
    const NODES: usize = 30;
    let mut world = cluster_of(NODES);
    for owner in 0..NODES {
        (0..8).for_each(|key| set(&mut world, owner, &format!("key {key}"), "some value"));
    }
    set(&mut world, 3, "long", &"v".repeat(20_000));
    set(&mut world, 3, "short", "behind it");
    world.run_until(secs(20));
    add(&mut world, NODES);
    world.network().set_longest_packet(NODES, Some(LONGEST));
    let has_all = |world: &World| {
        let all = (0..NODES).all(|owner| (0..8).all(|key| shows(world, NODES, owner, &format!("key {key}")).is_some()));
        all && shows(world, NODES, 3, "short").is_some()
    };
    let took = time_until(&mut world, Duration::from_secs(200), has_all);
    assert!(took.is_some_and(|took| took <= Duration::from_secs(60)), "{took:?}");
    assert_eq!(missing(&world, NODES).map(|(owner, _)| owner).as_deref(), Some("node3"));
    assert!(agree(&world, &(0..=NODES).collect::<Vec<_>>()));
}

#[test]
fn members_writes_spread_when_its_long_packets_are_dropped() {
    let mut world = cluster_of(6);
    world.network().set_longest_packet(5, Some(LONGEST));
    set(&mut world, 5, "long", &"v".repeat(3_000));
    set(&mut world, 5, "short", "value");
    let all_have = |world: &World| (0..5).all(|index| shows(world, index, 5, "short").is_some());
    let took = time_until(&mut world, Duration::from_secs(60), all_have);
    assert!(took.is_some_and(|took| took <= Duration::from_secs(25)), "{took:?}");
    assert!((0..5).all(|index| missing(&world, index).is_some_and(|(owner, _)| owner == "node5")));
    let is_set = world.set(5, "long", "short now", Lifetime::Forever);
    assert!(matches!(is_set, Some(Ok(_))));
    let took =
        time_until(&mut world, Duration::from_secs(90), |world| wrong_values(world, &[0, 1, 2, 3, 4, 5]).is_none());
    assert!(took.is_some(), "key-values are still missing");
}

/// Without `stuck-farewell`, the node waits until it happens to call the member.
#[test]
fn member_whose_farewell_is_stuck_behind_a_long_value_is_not_listed_for_long() {
    let mut world = cluster_of(40);
    world.run_until(secs(30));
    world.network().set_longest_packet(4, Some(LONGEST));
    let times = [10, 11, 12, 13, 14, 15].map(|leaver| {
        set(&mut world, leaver, "long", &"v".repeat(5_000));
        pass(&mut world, Duration::from_secs(1));
        world.leave(leaver);
        pass(&mut world, Duration::from_secs(1));
        world.power_off(leaver);
        time_until(&mut world, Duration::from_secs(120), |world| !live(world, 4).contains(&id(leaver, 1)))
    });
    assert!(times.iter().all(|took| took.is_some_and(|took| took < Duration::from_secs(10))), "{times:?}");
}
