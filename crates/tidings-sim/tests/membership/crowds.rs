//! Clusters that are too large for their packets, or for their seed's limit on exchanges.

use std::time::Duration;

use tidings_core::{Config, Dialect, EventKind, Instant, Lifetime, NodeId};
use tidings_sim::{Checks, LinkConfig, Scenario, World, address, run};

use crate::common::with_loss;

/// Sixty nodes run with digests that hold only a fifth of them, and none may be declared dead. The negligible loss rate
/// keeps the run going after a false alarm, so that all alarms are counted.
#[test]
fn partial_digests_cause_no_false_deaths() {
    let mut scenario = Scenario::default().speaking(Dialect::Aiocluster);
    scenario.nodes = 60;
    scenario.duration = Duration::from_secs(60);
    scenario.checks = Checks::Off;
    scenario.protocol.max_payload_size = vec![620];
    scenario.link = with_loss(1e-9);
    scenario.workload.keys = 0;
    let report = run(&scenario).expect("a valid scenario");
    assert_eq!(report.false_positives, 0);
    assert!(report.rounds_to_converge.is_some(), "the cluster did not converge");
}

/// If nodes ask only for the key-values that peers have shown, about a sixth of the copies are still missing after 2 s.
/// The bound is for a connection for each exchange. With datagrams or kept connections, 6 to 8 % are missing.
#[test]
fn keys_keep_up_when_200_nodes_start_together() {
    const NODES: usize = 200;
    let mut world = World::new(1, LinkConfig::default());
    world.set_max_datagram_bytes(0);
    for index in 0..NODES {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        (config.dialect, config.seeds) = (Some(Dialect::Tidings), vec![address(0)]);
        config.reuse_connections = false;
        world.add(config).expect("a valid config");
        for key in 0..10 {
            world
                .set(index, &format!("key{key}"), "sixteen bytes...", Lifetime::Forever)
                .expect("it runs")
                .expect("it fits");
        }
    }
    world.run_until(Instant::from_secs(2));
    let nodes: Vec<_> = (0..NODES).filter_map(|index| world.node(index)).collect();
    let pairs = nodes.iter().flat_map(|reader| nodes.iter().filter_map(|owner| reader.node_state(owner.id())));
    let copies = pairs.filter(|state| state.max_version() == 10).count();
    assert!(copies * 100 >= NODES * NODES * 95, "{copies} of {} copies after 2 s", NODES * NODES);
}

/// Starts all nodes at once with one seed node, over TCP at 50 % loss, in five runs. Returns how many exchanges the seed
/// refused, and in how many runs the seed and any node were suspected. Fails if a node is declared dead.
fn start_at_once(nodes: usize, places_of_seed: usize, secs: u64) -> (u64, usize, usize) {
    let (mut refused, mut seed_suspected, mut suspected) = (0, 0, 0);
    for seed in 1..=5 {
        let mut world = World::new(seed, with_loss(0.5));
        world.set_max_datagram_bytes(0);
        for index in 0..nodes {
            let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
            config.dialect = Some(Dialect::Tidings);
            config.seeds = vec![address(0)];
            if index == 0 {
                config.limits.max_accepted_exchanges = places_of_seed;
            }
            world.add(config).expect("a valid config");
        }
        world.run_until(Instant::from_secs(secs));
        refused += world.node(0).map_or(0, |node| node.stats().exchanges_refused);
        let kinds: Vec<EventKind> = world.take_events().into_iter().map(|(_, event)| event.kind).collect();
        assert!(!kinds.iter().any(|kind| matches!(kind, EventKind::NodeDied { .. })), "seed {seed}");
        suspected += usize::from(kinds.iter().any(|kind| matches!(kind, EventKind::NodeSuspected { .. })));
        let is_of_seed = |kind| matches!(kind, EventKind::NodeSuspected { node, .. } if node.name() == "node0");
        seed_suspected += usize::from(kinds.into_iter().any(is_of_seed));
    }
    (refused, seed_suspected, suspected)
}

/// Many exchanges with the seed wait for lost packets. They must not use up the seed's limit, so that it refuses
/// others. The loss alone gets another node suspected in about one run in forty.
#[test]
fn seed_accepts_simultaneous_dials_from_all_nodes() {
    let (refused, seed_suspected, suspected) = start_at_once(60, 100, 8);
    assert_eq!((refused, seed_suspected), (0, 0));
    assert!(suspected <= 1, "in {suspected} runs of five");
}

/// In about one run in ten, the seed is briefly suspected: half of the few probes that it accepts are lost.
/// Without `closed-probes`, it is suspected in every run.
#[test]
#[ignore = "takes half a minute"]
fn overloaded_seed_is_rarely_suspected_and_never_dead() {
    let (refused, _, suspected) = start_at_once(100, 12, 15);
    assert!(refused > 3_000, "{refused}");
    assert!(suspected <= 2, "in {suspected} runs of five");
}
