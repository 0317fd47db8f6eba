//! The bounds that the failure detector's defaults were chosen for; README.md has the measurements.

mod containment;
mod dialect;
mod isolation;
mod lasting;
mod load;
mod mass_failures;
mod one_way;
mod presets;
mod recovery;
mod refusals;
mod rest;
mod returns;
mod settings;
mod storms;

use std::time::Duration;

use tidings_core::{Config, Dialect, Instant, NodeId};
use tidings_sim::{Checks, Fault, FaultKind, LinkConfig, Report, Scenario, ScenarioError, Who, World, address};

use crate::common::with_loss;

/// Runs a hundred nodes, three of which crash after `at_s` seconds.
fn crash(at_s: u64) -> Result<Report, ScenarioError> {
    let at = Duration::from_secs(at_s);
    let fault = Fault {
        at,
        who: Who::Nodes(vec![97, 98, 99]),
        stagger: Duration::ZERO,
        times: 0,
        every: Duration::ZERO,
        kind: FaultKind::Crash { power: false },
    };
    let mut scenario = Scenario::default().speaking(Dialect::Aiocluster);
    scenario.nodes = 100;
    scenario.duration = at + Duration::from_secs(12);
    scenario.checks = Checks::Off;
    scenario.faults = vec![fault];
    tidings_sim::run(&scenario)
}

#[test]
#[ignore = "takes a minute"]
fn early_and_late_crashes_among_100_are_detected_promptly() {
    let (late, early) = (crash(60).unwrap(), crash(10).unwrap());
    for report in [&late, &early] {
        assert_eq!((report.detection_s.count, report.false_positives), (3 * 97, 0));
    }
    let (late, early) = (late.detection_s, early.detection_s);
    assert!(late.median <= 7.0 && late.max <= 8.5, "{late:?}");
    assert!(early.median <= 1.3 * late.median && early.max <= 1.3 * late.max, "{early:?}, {late:?}");
}

/// Returns the virtual seconds that a node with late timers needs to detect the crash of its only peer.
fn detection_with_late_timers(interval_ms: u64, late_ms: u64) -> Option<u64> {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..2 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.dialect = Some(Dialect::Aiocluster);
        config.seeds = vec![address(0)];
        config.gossip_interval = Duration::from_millis(interval_ms);
        world.add(config).expect("a valid config");
    }
    world.delay_timers(0, Duration::from_millis(late_ms));
    world.run_until(Instant::from_secs(30));
    assert_eq!(world.node(0).map(|node| node.live_nodes().len()), Some(2), "late by {late_ms} ms");
    world.crash(1);
    (1..600).find(|secs| {
        world.run_until(Instant::from_secs(30 + secs));
        world.node(0).is_some_and(|node| node.live_nodes().len() == 1)
    })
}

#[test]
fn consistently_late_timers_do_not_prevent_death_detection() {
    for (interval_ms, late_ms) in [(10, 260), (10, 1_500), (1_000, 1_500)] {
        let noticed = detection_with_late_timers(interval_ms, late_ms);
        assert!(noticed.is_some_and(|secs| secs <= 30), "{interval_ms} ms, late by {late_ms} ms: {noticed:?} s");
    }
}

#[test]
fn fifty_percent_loss_causes_no_false_deaths() {
    for seed in 1..=8 {
        let mut scenario = Scenario::default().speaking(Dialect::Aiocluster);
        scenario.seed = seed;
        scenario.duration = Duration::from_secs(600);
        scenario.checks = Checks::Off;
        scenario.link.loss = 0.5;
        let report = tidings_sim::run(&scenario).unwrap();
        let first = report.rounds_to_converge.unwrap_or(f64::INFINITY);
        assert!(first < 120.0, "seed {seed} did not form a cluster: {first}");
        assert_eq!(report.false_positives, 0, "seed {seed}");
    }
}

/// Returns the virtual seconds until all nodes have detected the crash of a node behind a proxy. The proxy keeps
/// accepting connections, and closes them without an answer.
fn detection_behind_a_proxy(nodes: usize, loss: f64, seed: u64) -> Option<u64> {
    let mut world = World::new(seed, with_loss(loss));
    for index in 0..=nodes {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.dialect = Some(Dialect::Tidings);
        if index == nodes {
            config.cluster_id = "what the proxy has instead".to_string();
        } else {
            config.seeds = vec![address(0)];
        }
        world.add(config).expect("a valid config");
    }
    world.run_until(Instant::from_secs(30));
    let all_see = |world: &World, live| {
        let mut others = (0..nodes).filter(|index| *index != 1).filter_map(|index| world.node(index));
        others.all(|node| node.live_nodes().len() == live)
    };
    assert!(all_see(&world, nodes), "{nodes} nodes, {loss} lost, seed {seed}");
    world.crash(1);
    world.route(address(1), &[nodes]);
    (1..60).find(|secs| {
        world.run_until(Instant::from_secs(30 + secs));
        all_see(&world, nodes - 1)
    })
}

#[test]
fn a_proxy_that_closes_all_connections_hides_no_crash() {
    for (nodes, loss) in [(2, 0.0), (3, 0.0), (10, 0.0), (10, 0.5)] {
        for seed in 1..=5 {
            let noticed = detection_behind_a_proxy(nodes, loss, seed);
            assert!(noticed.is_some_and(|secs| secs <= 8), "{nodes} nodes, {loss} lost, seed {seed}: {noticed:?} s");
        }
    }
}
