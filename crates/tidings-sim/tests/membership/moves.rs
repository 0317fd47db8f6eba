//! Nodes whose address changes while they run, as with DHCP: they are not declared dead, and keep their key-values.

use std::time::Duration;

use crate::common::*;
use tidings_core::{EventKind, Liveness};
use tidings_sim::{World, address};

fn move_to(world: &mut World, index: usize, place: usize) {
    world.set_advertise_addr(index, address(place)).expect("a running node").expect("a valid address");
}

/// Returns whether all nodes see each other under their current ids, each with `value_of` as its role.
fn all_is_right(world: &World, nodes: usize, value_of: &str) -> bool {
    let all: Vec<usize> = (0..nodes).collect();
    let has_values = |observer: usize| {
        all.iter().all(|index| value(world, observer, &id_of(world, *index), "role").as_deref() == Some(value_of))
    };
    agree(world, &all) && all.iter().all(|observer| has_values(*observer))
}

fn with_roles(seed: u64, nodes: usize) -> World {
    let mut world = cluster(seed, nodes, |_| ());
    for index in 0..nodes {
        set(&mut world, index, "role", "member");
    }
    world.run_until(secs(30));
    assert!(all_is_right(&world, nodes, "member"));
    world.take_events();
    world
}

/// Takes the events that report a node as dead, restarted, forgotten or in conflict.
fn losses(world: &mut World) -> Vec<(usize, EventKind)> {
    let is_loss = |kind: &EventKind| {
        let is_gone = matches!(kind, EventKind::NodeForgotten { .. } | EventKind::NodeConflict { .. });
        is_gone || matches!(kind, EventKind::NodeDied { .. } | EventKind::NodeRestarted { .. })
    };
    world
        .take_events()
        .into_iter()
        .map(|(index, event)| (index, event.kind))
        .filter(|(_, kind)| is_loss(kind))
        .collect()
}

#[test]
fn moved_node_stays_live_and_keeps_its_values() {
    for nodes in [3, 8, 30] {
        for seed in 1..=10 {
            let mut world = with_roles(seed, nodes);
            move_to(&mut world, 2, 500);
            let took = time_until(&mut world, Duration::from_secs(60), |world| all_is_right(world, nodes, "member"));
            let took = took.unwrap_or_else(|| panic!("{nodes} nodes, seed {seed}: some nodes missed the move"));
            assert!(took <= Duration::from_secs(20), "{nodes} nodes, seed {seed}: {took:?}");
            set(&mut world, 2, "role", "member");
            world.run_until(world.now() + Duration::from_secs(60));
            assert!(all_is_right(&world, nodes, "member"));
            assert_eq!(losses(&mut world), [], "{nodes} nodes, seed {seed}");
        }
    }
}

#[test]
fn writes_replicate_across_repeated_address_changes() {
    let mut world = with_roles(1, 5);
    for place in [500, 501, 2] {
        move_to(&mut world, 2, place);
        world.run_until(world.now() + Duration::from_secs(1));
        let role = format!("at {place}");
        set(&mut world, 2, "role", &role);
        world.run_until(world.now() + Duration::from_secs(30));
        let id = id_of(&world, 2);
        let shown: Vec<_> = (0..5).map(|index| value(&world, index, &id, "role")).collect();
        assert_eq!(shown, vec![Some(role); 5]);
    }
    assert_eq!(losses(&mut world), []);
}

#[test]
fn address_change_clears_the_old_dial_failures() {
    let mut world = cluster(1, 6, |config| config.dialect = None);
    move_to(&mut world, 2, 500);
    let (moved, until) = (id_of(&world, 2), world.now() + Duration::from_secs(20));
    while let Some(index) = world.step(until) {
        let snapshot = world.node(index).expect("a running node").snapshot(world.local_now(index));
        assert_eq!(snapshot.get(&moved).and_then(|member| member.contact.failure), None, "node {index}");
    }
    assert!(agree(&world, &[0, 1, 2, 3, 4, 5]));
}

#[test]
fn two_nodes_swap_their_addresses() {
    for seed in 1..=10 {
        let mut world = with_roles(seed, 6);
        move_to(&mut world, 3, 600);
        move_to(&mut world, 4, 3);
        move_to(&mut world, 3, 4);
        world.run_until(world.now() + Duration::from_secs(60));
        assert!(all_is_right(&world, 6, "member"), "seed {seed}");
        assert_eq!(losses(&mut world), [], "seed {seed}");
    }
}

#[test]
fn consecutive_moves_spread_everywhere_in_tidings_dialect() {
    for seed in 1..=10 {
        let mut world = cluster(seed, 6, |config| config.dialect = None);
        for index in 0..6 {
            set(&mut world, index, "role", "member");
        }
        world.run_until(secs(30));
        world.take_events();
        for place in [500, 501] {
            move_to(&mut world, 2, place);
            world.run_until(world.now() + Duration::from_millis(1_600));
        }
        let took = time_until(&mut world, Duration::from_secs(60), |world| all_is_right(world, 6, "member"));
        assert!(took.is_some_and(|took| took <= Duration::from_secs(30)), "seed {seed}: {took:?}");
        assert_eq!(losses(&mut world), [], "seed {seed}");
    }
}

#[test]
fn move_causes_no_death_in_tidings_dialect() {
    for seed in 1..=100 {
        let mut world = cluster(seed, 6, |config| config.dialect = None);
        for index in 0..6 {
            set(&mut world, index, "role", "member");
        }
        world.run_until(secs(30));
        world.take_events();
        move_to(&mut world, 2, 500);
        let took = time_until(&mut world, Duration::from_secs(60), |world| all_is_right(world, 6, "member"));
        assert!(took.is_some_and(|took| took <= Duration::from_secs(20)), "seed {seed}: {took:?}");
        set(&mut world, 2, "role", "moved");
        world.run_until(world.now() + Duration::from_secs(10));
        let id = id_of(&world, 2);
        assert!((0..6).all(|index| value(&world, index, &id, "role").as_deref() == Some("moved")), "seed {seed}");
        assert_eq!(losses(&mut world), [], "seed {seed}");
    }
}

/// Container addresses get reused. An answer from the new holder of an address is no sign of life of the former one.
#[test]
fn crash_is_detected_when_another_member_reuses_the_address() {
    for seed in 1..=10 {
        let mut world = cluster(seed, 6, |config| config.dialect = None);
        world.run_until(secs(30));
        world.take_events();
        let gone = id_of(&world, 2);
        world.crash(2);
        move_to(&mut world, 3, 2);
        let observers = [0, 1, 3, 4, 5];
        let is_seen = |world: &World| {
            observers.iter().all(|observer| liveness(world, *observer, &gone) == Some(Liveness::Dead))
                && agree(world, &observers)
        };
        let took = time_until(&mut world, Duration::from_secs(60), is_seen);
        assert!(took.is_some_and(|took| took <= Duration::from_secs(20)), "seed {seed}: {took:?}");
    }
}

/// No other node knows the old id any more, so none accuses it. Picking peers at random would find it slowly in a large
/// cluster.
#[test]
fn crash_after_a_missed_move_is_detected_within_seconds() {
    for (seed, gossip_count) in [(1, 1), (2, 1), (3, 3), (4, 3)] {
        let mut world = cluster(seed, 40, |config| config.dialect = None);
        let mut sleeper = config(40, wall_clock(&world));
        (sleeper.dialect, sleeper.gossip_count) = (None, gossip_count);
        world.add(sleeper).expect("a valid config");
        world.run_until(secs(40));
        let gone = id_of(&world, 5);
        assert_eq!(liveness(&world, 40, &gone), Some(Liveness::Live));

        world.pause(40);
        move_to(&mut world, 5, 500);
        world.run_until(secs(55));
        world.crash(5);
        world.run_until(secs(90));
        world.resume(40);

        let is_seen = |world: &World| liveness(world, 40, &gone) == Some(Liveness::Dead);
        assert!(time_until(&mut world, Duration::from_secs(10), is_seen).is_some(), "seed {seed}");
    }
}
