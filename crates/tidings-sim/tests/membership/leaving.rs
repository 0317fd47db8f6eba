//! Many nodes leave at once. The remaining nodes must see them as left, and none as dead.

use std::time::Duration;

use tidings_core::{Config, Dialect, EventKind, Instant, Lifetime, NodeId};
use tidings_sim::{Latency, LinkConfig, World, address};

const RUNS: u64 = 40;

const START: Instant = Instant::from_secs(8);

/// Creates a cluster and runs it until [`START`], by which time it has formed.
fn cluster(seed: u64, dialect: Dialect, nodes: usize, latency_ms: (u64, u64)) -> World {
    let (min, max) = latency_ms;
    let latency = Latency { min: Duration::from_millis(min), max: Duration::from_millis(max), tail: 0.0 };
    let mut links = LinkConfig::default();
    links.latency = latency;
    let mut world = World::new(seed, links);
    for index in 0..nodes {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.seeds = vec![address(0)];
        config.dialect = Some(dialect);
        world.add(config).expect("a valid config");
    }
    world.run_until(START);
    world
}

/// Makes all nodes but the first `stay` leave in turn over the time `spread`, and stops each as soon as it has left.
/// Returns the deaths that the remaining nodes report, and how many leaves they have missed in total.
fn leave(seed: u64, dialect: Dialect, (nodes, stay): (usize, usize), spread: Duration) -> (usize, usize) {
    let mut world = cluster(seed, dialect, nodes, (1, 20));
    let leavers = nodes - stay;
    let mut died = 0;
    let apart = spread / u32::try_from(leavers).expect("a few nodes");
    for (number, index) in (0..).zip(stay..nodes) {
        died += died_until(&mut world, START + apart * number, stay);
        world.leave(index);
    }
    died += died_until(&mut world, START + spread + Duration::from_secs(20), stay);
    assert_eq!(world.running().count(), stay, "seed {seed}: every leave must finish");
    let of_stayer = |index| world.node(index).map_or(0, |node| node.left_nodes().len());
    (died, leavers * stay - (0..stay).map(of_stayer).sum::<usize>())
}

/// Runs until `until`, stops nodes that have finished leaving, and counts the deaths that the first `stay` nodes
/// report.
fn died_until(world: &mut World, until: Instant, stay: usize) -> usize {
    let mut died = 0;
    loop {
        for (node, event) in world.take_events() {
            match event.kind {
                EventKind::LeaveFinished { .. } => world.crash(node),
                EventKind::NodeDied { .. } if node < stay => died += 1,
                _ => {}
            }
        }
        if world.step(until).is_none() {
            return died;
        }
    }
}

fn nobody_dies(dialect: Dialect, sizes: (usize, usize), spreads_ms: &[u64]) {
    let runs = spreads_ms.iter().flat_map(|spread| (1..=RUNS).map(|seed| (Duration::from_millis(*spread), seed)));
    let outcomes = runs.map(|(spread, seed)| (spread, seed, leave(seed, dialect, sizes, spread)));
    let wrong: Vec<_> = outcomes.filter(|(.., outcome)| *outcome != (0, 0)).collect();
    assert!(wrong.is_empty(), "{} wrong, (spread, seed, (died, not left)): {wrong:?}", wrong.len());
}

#[test]
fn everybody_sees_soon_that_a_node_has_left() {
    let runs = (1..=RUNS).flat_map(|seed| [(seed, 2, 300), (seed, 5, 300), (seed, 20, 3_000)]);
    for (seed, nodes, within_ms) in runs {
        let mut world = cluster(seed, Dialect::Tidings, nodes, (1, 20));
        let stay = nodes - 1;
        world.leave(stay);
        died_until(&mut world, START + Duration::from_millis(within_ms), stay);
        let sees_it = |index: &usize| world.node(*index).is_some_and(|node| node.left_nodes().len() == 1);
        assert_eq!((0..stay).filter(sees_it).count(), stay, "seed {seed}, {nodes} nodes");
    }
}

#[test]
fn node_that_leaves_before_its_seed_has_answered_is_not_reported_dead() {
    for (seed, dialect) in (1..=RUNS).flat_map(|seed| [(seed, Dialect::Tidings), (seed, Dialect::Aiocluster)]) {
        let mut world = cluster(seed, dialect, 1, (1, 20));
        let mut config = Config::new(NodeId::new("node1", 1, address(1)));
        config.seeds = vec![address(0)];
        config.dialect = Some(dialect);
        world.add(config).expect("a valid config");
        while world.node(0).is_some_and(|node| node.stats().bytes_received == 0) {
            world.step(START + Duration::from_secs(5)).expect("the newcomer dials its seed");
        }

        world.leave(1);
        assert_eq!(died_until(&mut world, START + Duration::from_secs(60), 1), 0, "seed {seed}, {dialect:?}");
        assert_eq!(world.node(0).map(|node| node.left_nodes().len()), Some(1), "seed {seed}, {dialect:?}");
    }
}

#[test]
fn leaving_node_hands_over_its_long_writes_first() {
    const STAY: usize = 5;
    let value = "v".repeat(10_000);
    let cases = [(Dialect::Tidings, 1), (Dialect::Tidings, 40), (Dialect::Aiocluster, 1), (Dialect::Aiocluster, 10)];
    for (seed, (dialect, keys)) in (1..=RUNS).flat_map(|seed| cases.map(|case| (seed, case))) {
        let mut world = cluster(seed, dialect, STAY + 1, (1, 20));
        for key in 0..keys {
            world.set(STAY, &format!("key{key}"), &value, Lifetime::Forever).expect("it runs").expect("it fits");
        }
        world.leave(STAY);
        assert_eq!(
            died_until(&mut world, START + Duration::from_secs(20), STAY),
            0,
            "{dialect:?}, {keys} keys, seed {seed}"
        );
        let sees_it = |index: &usize| world.node(*index).is_some_and(|node| node.left_nodes().len() == 1);
        assert_eq!((0..STAY).filter(sees_it).count(), STAY, "{dialect:?}, {keys} keys, seed {seed}");
    }
}

#[test]
fn seven_of_eight_leave_without_deaths_in_aiocluster_dialect() {
    nobody_dies(Dialect::Aiocluster, (8, 1), &[0, 50, 1_000]);
}

#[test]
fn seventeen_of_twenty_leave_without_deaths_in_aiocluster_dialect() {
    nobody_dies(Dialect::Aiocluster, (20, 3), &[0, 50]);
}

#[test]
#[ignore = "takes half a minute"]
fn most_of_fifty_leave_without_deaths_in_aiocluster_dialect() {
    nobody_dies(Dialect::Aiocluster, (50, 3), &[0]);
}

#[test]
fn seven_of_eight_leave_without_deaths_in_tidings_dialect() {
    nobody_dies(Dialect::Tidings, (8, 1), &[0, 50, 1_000]);
}

#[test]
fn seventeen_of_twenty_leave_without_deaths_in_tidings_dialect() {
    nobody_dies(Dialect::Tidings, (20, 3), &[0, 50]);
}

#[test]
#[ignore = "takes half a minute"]
fn most_of_fifty_leave_without_deaths_in_tidings_dialect() {
    nobody_dies(Dialect::Tidings, (50, 3), &[0]);
}

/// A leaving node still answers peers that are unaware of its leave. They may learn of the leave before that answer
/// arrives.
#[test]
fn leaver_on_slow_links_never_reappears() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        for seed in 0..RUNS {
            let mut world = cluster(seed, dialect, 12, (200, 250));
            world.run_until(START + Duration::from_secs(10));
            world.take_events();
            world.leave(5);
            let (mut joined, mut left) = (0, 0);
            while world.step(START + Duration::from_secs(20)).is_some() {
                for (node, event) in world.take_events() {
                    match event.kind {
                        EventKind::LeaveFinished { .. } => world.crash(node),
                        EventKind::NodeJoined { .. } => joined += 1,
                        EventKind::NodeLeft { .. } => left += 1,
                        _ => {}
                    }
                }
            }
            assert_eq!((joined, left), (0, 11), "{dialect:?}, seed {seed}");
        }
    }
}
