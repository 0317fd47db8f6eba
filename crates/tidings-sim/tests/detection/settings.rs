//! Nodes whose settings differ by up to a factor of four: no false deaths, real deaths are detected, and the difference
//! is reported.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, Dialect, EventKind};
use tidings_sim::{Latency, LinkConfig, World};

/// Creates a cluster in which `shrink` changes the config of every second node.
fn differing(dialect: Dialect, nodes: usize, seed: u64, shrink: impl Fn(&mut Config)) -> World {
    let latency = Latency { min: Duration::from_millis(1), max: Duration::from_millis(20), tail: 0.0 };
    let mut links = LinkConfig::default();
    links.latency = latency;
    links.loss = 0.02;
    let mut world = World::new(seed, links);
    for index in 0..nodes {
        let mut config = config(index, wall_clock(&world));
        config.dialect = Some(dialect);
        if index % 2 == 1 {
            shrink(&mut config);
        }
        world.add(config).expect("a valid config");
    }
    world
}

fn quarter_interval(config: &mut Config) {
    config.gossip_interval /= 4;
}

fn quarter_grace(config: &mut Config) {
    config.failure_detector.dead_node_grace_period = Duration::from_secs(30);
}

/// Lowers the phi threshold and the suspicion time, so that the node detects deaths sooner.
fn quick_detector(config: &mut Config) {
    config.failure_detector.phi_threshold *= 0.6;
    config.detection.suspicion_time = Duration::from_secs(2);
}

fn all(config: &mut Config) {
    quarter_interval(config);
    quarter_grace(config);
    quick_detector(config);
}

#[test]
#[ignore = "takes half a minute"]
fn mixed_settings_cause_no_false_or_missed_deaths() {
    type Shrink = fn(&mut Config);
    let shrinks: [(&str, Shrink); 4] =
        [("interval", quarter_interval), ("grace", quarter_grace), ("detector", quick_detector), ("all", all)];
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        for (what, shrink) in shrinks {
            for seed in 1..=3 {
                let mut world = differing(dialect, 9, seed, shrink);
                world.run_until(secs(20));
                let nodes: Vec<usize> = (0..9).collect();
                assert!(agree(&world, &nodes), "{dialect:?}, {what}, seed {seed}: the cluster has not formed");
                world.take_events();
                set(&mut world, 3, "key", "value");
                world.run_until(secs(140));
                let told = obituaries(&mut world);
                assert!(told.is_empty(), "{dialect:?}, {what}, seed {seed}: {told:?}");
                let owner = world.node(3).expect("a running node").id().clone();
                let has_key = |index: usize| value(&world, index, &owner, "key").is_some();
                assert!(nodes.iter().all(|index| has_key(*index)), "{dialect:?}, {what}, seed {seed}");
                world.power_off(4);
                let rest: Vec<usize> = nodes.iter().copied().filter(|index| *index != 4).collect();
                let took = time_until(&mut world, Duration::from_secs(40), |world| agree(world, &rest));
                assert!(took.is_some(), "{dialect:?}, {what}, seed {seed}: the crashed node is still live somewhere");
                let died = obituaries(&mut world);
                let is_right =
                    |kind: &EventKind| matches!(kind, EventKind::NodeDied { node, .. } if node.name() == "node4");
                assert!(
                    died.len() == 8 && died.iter().all(|(_, kind)| is_right(kind)),
                    "{dialect:?}, {what}: {died:?}"
                );
            }
        }
    }
}

#[test]
fn snapshot_shows_the_range_of_member_settings() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut world = differing(dialect, 4, 1, all);
        world.run_until(secs(90));
        for index in 0..4 {
            let snapshot = world.node(index).expect("a running node").snapshot(world.local_now(index));
            let range = snapshot.settings_range().expect("at least the node's own settings");
            let second = Duration::from_secs(1);
            assert_eq!(range.gossip_interval, (second / 4, second), "{dialect:?}");
            assert_eq!(range.dead_node_grace_period, (30 * second, 3_600 * second), "{dialect:?}");
            assert!(range.suspicion_time.0 < range.suspicion_time.1 && range.differs(), "{dialect:?}: {range:?}");
            assert!(snapshot.members.iter().all(|member| member.settings.is_some()), "{dialect:?}");
        }
    }
}
