//! Clusters that switch their dialect when a node that speaks only aiocluster's joins, and again when it is gone.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, Dialect, Event, EventKind, Instant};
use tidings_sim::{LinkConfig, World};

/// Lets the node speak both dialects, which is the default.
fn open(config: &mut Config) {
    config.dialect = None;
}

fn add_aiocluster_node(world: &mut World) -> usize {
    let index = world.len();
    let mut config = config(index, wall_clock(world));
    config.dialect = Some(Dialect::Aiocluster);
    world.add(config).expect("a valid config")
}

fn all_speak(world: &World, nodes: usize, dialect: Dialect) -> bool {
    (0..nodes).filter_map(|index| world.node(index)).all(|node| node.dialect() == dialect)
}

/// Takes the events that report a death, leave or restart, except those about the node `but`.
fn deaths(world: &mut World, but: usize) -> Vec<(usize, EventKind)> {
    let name = format!("node{but}");
    obituaries(world).into_iter().filter(|(_, kind)| !format!("{kind}").starts_with(&name)).collect()
}

#[test]
fn cluster_switches_dialect_for_one_node_and_reverts() {
    for (seed, nodes) in [(1, 3), (2, 20), (3, 60)] {
        let mut world = cluster(seed, nodes, open);
        assert!(all_speak(&world, nodes, Dialect::Tidings));
        set(&mut world, 0, "role", "first");
        let newcomer = add_aiocluster_node(&mut world);
        let everybody: Vec<usize> = (0..=nodes).collect();
        let within = Duration::from_secs(20);
        let took = time_until(&mut world, within, |world| agree(world, &everybody)).expect("it is live everywhere");
        assert!(all_speak(&world, nodes, Dialect::Aiocluster), "{nodes} nodes, after {took:?}");
        // The newcomer keeps receiving the others' heartbeats and keys.
        world.run_until(world.now() + Duration::from_secs(60));
        assert!(agree(&world, &everybody));
        let first = world.node(0).expect("a running node").id().clone();
        assert_eq!(value(&world, newcomer, &first, "role").as_deref(), Some("first"));
        assert_eq!(deaths(&mut world, newcomer), [], "{nodes} nodes, after the switch");

        world.crash(newcomer);
        let rest: Vec<usize> = (0..nodes).collect();
        let within = Duration::from_secs(100);
        let took = time_until(&mut world, within, |world| all_speak(world, nodes, Dialect::Tidings));
        assert!(took.is_some_and(|took| took >= Duration::from_secs(55)), "{nodes} nodes: {took:?}");
        world.run_until(world.now() + Duration::from_secs(60));
        assert!(agree(&world, &rest) && all_speak(&world, nodes, Dialect::Tidings));
        assert_eq!(deaths(&mut world, newcomer), [], "{nodes} nodes, after the switch back");
    }
}

/// The dialect of tidings nodes relays no heartbeats, so each node holds a different last heartbeat of an ended member.
#[test]
fn dialect_change_revives_no_ended_member() {
    let nodes = 12;
    for seed in 1..=3 {
        let mut world = cluster(seed, nodes, open);
        world.run_until(world.now() + Duration::from_secs(60));
        let ended = world.node(5).expect("a running node").id().clone();
        world.crash(5);
        world.run_until(world.now() + Duration::from_secs(60));
        world.take_events();
        add_aiocluster_node(&mut world);
        world.run_until(world.now() + Duration::from_secs(60));
        assert!(all_speak(&world, nodes, Dialect::Aiocluster));
        let is_back = |kind: &EventKind| matches!(kind, EventKind::NodeJoined { node } if *node == ended);
        let back = world.take_events().into_iter().filter(|(_, event)| is_back(&event.kind)).count();
        assert_eq!(back, 0, "seed {seed}");
    }
}

#[test]
fn flapping_node_reverts_the_dialect_once_per_five_minutes() {
    let nodes = 8;
    let mut world = cluster(5, nodes, open);
    let mut changes = Vec::new();
    for _ in 0..10 {
        let newcomer = add_aiocluster_node(&mut world);
        world.run_until(world.now() + Duration::from_secs(20));
        world.crash(newcomer);
        world.run_until(world.now() + Duration::from_secs(80));
        for (observer, event) in world.take_events() {
            match event.kind {
                EventKind::DialectChanged { dialect } if observer == 0 => changes.push(dialect),
                EventKind::NodeDied { node, .. } => {
                    assert!(!node.name().ends_with(['0', '1', '2']) || node.name().len() > 5)
                }
                _ => {}
            }
        }
    }
    // In 1,000 s, the cluster switches back once at first, and then at most once every 300 s.
    let back = changes.iter().filter(|dialect| **dialect == Dialect::Tidings).count();
    assert!((2..=4).contains(&back), "{changes:?}");
}

#[test]
fn dialect_change_during_faults_causes_no_deaths() {
    for seed in 0..10 {
        let nodes = 12;
        let mut world = cluster(seed, nodes, open);
        world.network().configure(with_loss(0.3));
        let newcomer = add_aiocluster_node(&mut world);
        world.run_until(world.now() + Duration::from_millis(500 + 300 * seed));
        world.crash(5);
        world.run_until(world.now() + Duration::from_secs(60));
        let alive: Vec<usize> = (0..nodes).filter(|index| *index != 5).collect();
        let wrong: Vec<(usize, EventKind)> = deaths(&mut world, newcomer)
            .into_iter()
            .filter(|(_, kind)| !format!("{kind}").starts_with("node5"))
            .collect();
        assert_eq!(wrong, [], "seed {seed}");
        assert!(agree(&world, &[alive, vec![newcomer]].concat()), "seed {seed}");
    }
}

#[test]
fn merged_clusters_agree_on_one_dialect() {
    let nodes = 10;
    let mut world = cluster(3, nodes, open);
    world.network().separate(&[1, 3, 5, 7, 9], 1);
    let newcomer = add_aiocluster_node(&mut world);
    world.run_until(Instant::from_secs(60));
    world.network().heal();
    let everybody: Vec<usize> = (0..=newcomer).collect();
    let within = Duration::from_secs(60);
    assert!(time_until(&mut world, within, |world| agree(world, &everybody)).is_some());
    assert!(all_speak(&world, nodes, Dialect::Aiocluster));
}

/// The side without the aiocluster node switches back to its own dialect, and still remembers the members that it lost.
#[test]
fn partition_outlasting_dialect_reversion_is_reported_and_heals_seedless() {
    let mut world = cluster(4, 6, |config| {
        config.dialect = None;
        config.failure_detector.dead_node_grace_period = Duration::from_secs(3_600);
    });
    let newcomer = add_aiocluster_node(&mut world);
    let everybody: Vec<usize> = (0..=newcomer).collect();
    assert!(time_until(&mut world, Duration::from_secs(20), |world| agree(world, &everybody)).is_some());
    world.power_off(0);
    world.run_until(world.now() + Duration::from_secs(30));
    world.take_events();
    world.network().separate(&[1, 2], 1);
    world.run_until(world.now() + Duration::from_secs(120));
    let speaks = |world: &World, index: usize| world.node(index).map(|node| node.dialect());
    assert_eq!((speaks(&world, 1), speaks(&world, 3)), (Some(Dialect::Tidings), Some(Dialect::Aiocluster)));
    let is_over = |(_, event): &(usize, Event)| matches!(event.kind, EventKind::Reconnected { .. });
    let over: Vec<_> = world.take_events().into_iter().filter(is_over).collect();
    assert!(over.is_empty(), "{over:?}");

    world.crash(newcomer);
    world.run_until(world.now() + Duration::from_secs(120));
    assert!([1, 2, 3, 4, 5].iter().all(|index| speaks(&world, *index) == Some(Dialect::Tidings)));
    world.heal(LinkConfig::default());
    let rest = [1, 2, 3, 4, 5];
    assert!(time_until(&mut world, Duration::from_secs(60), |world| agree(world, &rest)).is_some());
}
