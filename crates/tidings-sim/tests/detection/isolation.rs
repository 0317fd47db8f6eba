//! A node that is cut off from most of its cluster reports that, and reports its reconnection. No other node does.

use std::time::Duration;

use crate::common::*;
use crate::common::{certificate, pass};
use tidings_core::{Config, Dialect, EventKind, NodeId};
use tidings_sim::{LinkConfig, World, address};

/// Takes the `Isolated` and `Reconnected` events since the last call, each with the index of its node.
fn told(world: &mut World) -> Vec<(usize, EventKind)> {
    let is_of_reach = |kind: &EventKind| matches!(kind, EventKind::Isolated { .. } | EventKind::Reconnected { .. });
    let news = world.take_events().into_iter().map(|(index, event)| (index, event.kind));
    news.filter(|(_, kind)| is_of_reach(kind)).collect()
}

fn share(world: &World, index: usize) -> f64 {
    world.node(index).map_or(f64::NAN, |node| node.reachable_ratio())
}

#[test]
fn minority_side_of_a_partition_reports_isolation() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut world = cluster(3, 7, |config| config.dialect = Some(dialect));
        assert_eq!((share(&world, 0), told(&mut world)), (1.0, vec![]), "{dialect:?}");
        world.network().separate(&[0, 1], 1);
        world.run_until(world.now() + Duration::from_secs(30));
        let mut isolated = told(&mut world);
        isolated.sort_by_key(|(index, _)| *index);
        // At the time of the event, one more peer may still count as reachable.
        let is_right = |told: &(usize, EventKind), index| {
            told.0 == index && matches!(told.1, EventKind::Isolated { reachable: 1..=2, known: 6 })
        };
        let are_right = isolated.iter().zip([0, 1]).all(|(told, index)| is_right(told, index));
        assert!(isolated.len() == 2 && are_right, "{dialect:?}: only nodes 0 and 1 are isolated: {isolated:?}");
        assert!(share(&world, 0) < 0.2 && (0.6..0.7).contains(&share(&world, 4)), "{dialect:?}");
        world.heal(LinkConfig::default());
        world.run_until(world.now() + Duration::from_secs(60));
        let mut reconnected: Vec<usize> = Vec::new();
        for (index, kind) in told(&mut world) {
            assert!(matches!(kind, EventKind::Reconnected { .. }), "{dialect:?}: node {index}: {kind}");
            reconnected.push(index);
        }
        reconnected.sort_unstable();
        assert_eq!((reconnected, share(&world, 0)), (vec![0, 1], 1.0), "{dialect:?}");
    }
}

/// With TLS, the handshakes with the stalled members hang, which throttles the others. Fails without `plain-silence`.
#[test]
fn throttled_nodes_report_a_cut_within_15_seconds() {
    // In small clusters, a node's dials may all lead across the cut, or its cases may use up the probe budget.
    let runs = [(9, 2, 20), (20, 4, 30), (30, 7, 1), (100, 5, 1)];
    let runs = runs.into_iter().flat_map(|(nodes, cut_off, seeds)| (1..=seeds).map(move |seed| (nodes, cut_off, seed)));
    let mut throttled = 0;
    for (nodes, cut_off, seed) in runs {
        let mut world = World::new(seed, LinkConfig::default());
        world.use_realistic_hosts(false);
        for index in 0..nodes {
            let name = format!("node{index}");
            let mut config = Config::new(NodeId::with_tls_name(&*name, 1, address(index), Some(name.clone())));
            config.seeds = vec![address(0)];
            world.add(config).expect("a valid config");
            world.set_identity(index, certificate(&name));
        }
        pass(&mut world, Duration::from_secs(45));

        let stalled = nodes - (nodes / 5).max(2)..nodes;
        stalled.clone().for_each(|index| world.pause(index));
        pass(&mut world, Duration::from_secs(3));
        stalled.for_each(|index| world.resume(index));
        pass(&mut world, Duration::from_secs(3));

        let side: Vec<usize> = (1..=cut_off).collect();
        let is_throttled = |index: &usize| world.node(*index).and_then(|it| it.throttled_since(world.now())).is_some();
        throttled += usize::from(side.iter().any(is_throttled));
        world.network().separate(&side, 1);
        pass(&mut world, Duration::from_secs(15));

        let mut isolated: Vec<usize> = told(&mut world).iter().map(|(index, _)| *index).collect();
        isolated.sort_unstable();
        assert_eq!(isolated, side, "{nodes} nodes, seed {seed}");
    }
    assert!(throttled >= 40, "only {throttled} runs have a throttled node");
}

#[test]
fn last_survivor_reports_isolation() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut world = cluster(4, 2, |config| config.dialect = Some(dialect));
        world.power_off(1);
        world.run_until(world.now() + Duration::from_secs(30));
        assert_eq!(told(&mut world), [(0, EventKind::Isolated { reachable: 0, known: 1 })], "{dialect:?}");
        assert_eq!(share(&world, 0), 0.0);
    }
}

#[test]
fn partition_within_the_grace_period_heals_without_seeds() {
    let grace = Duration::from_secs(120);
    let mut world = cluster(6, 5, |config| {
        config.dialect = Some(Dialect::Tidings);
        config.failure_detector.dead_node_grace_period = grace;
    });
    world.power_off(0);
    world.network().separate(&[1, 2], 1);
    world.run_until(world.now() + grace - Duration::from_secs(15));
    assert_eq!(live_names(&world, 1).len(), 2, "the seed is gone, and so is the other side");
    world.heal(LinkConfig::default());
    world.run_until(world.now() + Duration::from_secs(10));
    (1..5).for_each(|index| assert_eq!(live_names(&world, index).len(), 4, "node {index}"));
}

#[test]
fn graceful_leaves_do_not_cause_isolation() {
    let mut world = cluster(5, 6, |_| ());
    for index in 1..6 {
        world.leave(index);
        world.run_until(world.now() + Duration::from_secs(5));
        world.crash(index);
    }
    world.run_until(world.now() + Duration::from_secs(30));
    assert_eq!((told(&mut world), share(&world, 0)), (vec![], 1.0));
}

/// Starts a node with a new name at a new address.
fn add_new(world: &mut World, dialect: Dialect) -> usize {
    let mut config = config(world.len(), wall_clock(world));
    config.dialect = Some(dialect);
    world.add(config).expect("a valid config")
}

#[test]
fn replacing_killed_members_does_not_cause_isolation() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut world = cluster(5, 4, |config| config.dialect = Some(dialect));
        // Also kill two of the replacements, so that more nodes die than ever ran at once.
        for killed in [1, 2, 3, 4, 5, 6] {
            world.power_off(killed);
            world.run_until(world.now() + Duration::from_secs(30));
            add_new(&mut world, dialect);
            world.run_until(world.now() + Duration::from_secs(300));
            assert_eq!((told(&mut world), share(&world, 0)), (vec![], 1.0), "{dialect:?}, node {killed}");
        }
        assert_eq!(live_names(&world, 0).len(), 4);
    }
}

#[test]
fn gradual_shrinking_does_not_cause_isolation() {
    let mut world = cluster(6, 8, |config| config.dialect = Some(Dialect::Tidings));
    for killed in (2..8).rev() {
        world.power_off(killed);
        world.run_until(world.now() + Duration::from_secs(100));
        assert_eq!((told(&mut world), share(&world, 0)), (vec![], 1.0), "node {killed}");
    }
}

#[test]
fn isolation_after_mass_failure_ends_when_replacements_join() {
    let mut world = cluster(7, 4, |config| config.dialect = Some(Dialect::Tidings));
    (1..4).for_each(|index| world.power_off(index));
    world.run_until(world.now() + Duration::from_secs(600));
    assert_eq!(told(&mut world), [(0, EventKind::Isolated { reachable: 0, known: 3 })]);
    for _ in 0..3 {
        add_new(&mut world, Dialect::Tidings);
    }
    world.run_until(world.now() + Duration::from_secs(60));
    let reconnected = told(&mut world);
    assert!(matches!(reconnected[..], [(0, EventKind::Reconnected { .. })]), "{reconnected:?}");
    assert_eq!(share(&world, 0), 1.0);
}
