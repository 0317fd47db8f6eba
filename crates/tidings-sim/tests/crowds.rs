//! Clusters that do not fit their packets.

use std::time::Duration;

use tidings_core::{Config, Dialect, EventKind, Instant, NodeId};
use tidings_sim::{Checks, LinkConfig, Protocol, Scenario, Workload, World, address, run};

/// Sixty nodes whose digest holds a fifth of them. No packet is lost, and none may be declared dead. (A loss of nearly
/// nothing keeps the run going after a false alarm, so that all are counted.)
#[test]
fn nobody_is_declared_dead_because_digests_hold_a_fifth_of_the_nodes() {
    let scenario = Scenario {
        nodes: 60,
        duration: Duration::from_secs(60),
        checks: Checks::Off,
        protocol: Protocol { max_payload_size: vec![620], ..Protocol::default() },
        link: LinkConfig { loss: 1e-9, ..LinkConfig::default() },
        workload: Workload { keys: 0, ..Workload::default() },
        ..Scenario::default()
    };
    let report = run(&scenario).expect("a valid scenario");
    assert_eq!(report.false_positives, 0);
    assert!(report.rounds_to_converge.is_some(), "not all heard of all");
}

/// Starts nodes at once from one seed, at 50 % loss: how many exchanges the seed refused in five runs, and in how many of them
/// a node was suspected. None may be declared dead.
fn start_at_once(nodes: usize, places_of_seed: usize, secs: u64) -> (u64, usize) {
    let (mut refused, mut suspected) = (0, 0);
    for seed in 1..=5 {
        let mut world = World::new(seed, LinkConfig { loss: 0.5, ..LinkConfig::default() });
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
    }
    (refused, suspected)
}

/// Many exchanges with the seed wait for packets that never come. They must not take so many of its places that it turns the
/// others away.
#[test]
fn a_seed_that_all_others_dial_at_once_has_places_for_them() {
    assert_eq!(start_at_once(60, 100, 8), (0, 0));
}

/// About one run in ten suspects it for a moment: half of the few probes that get a place are lost.
#[test]
fn a_seed_that_turns_most_others_away_is_seldom_suspected_and_never_dead() {
    let (refused, suspected) = start_at_once(100, 12, 15);
    assert!(refused > 3_000, "{refused}");
    assert!(suspected <= 2, "in {suspected} runs of five");
}
