//! What a cut costs the members of a large cluster. The swarm's fourth edition checks the guarantees themselves.

use std::time::Duration;

use tidings_core::Config;
use tidings_core::wire::tidings::hash_of;
use tidings_sim::{LinkConfig, Report, Setup, World, address};

use crate::common::{id, live, secs};

/// Runs a formed cluster with a key on a LAN. `rest` has the other fields of the scenario.
fn run(rest: &str) -> Report {
    let common = "formed = true\nprotocol.dialect = 'tidings'\nlink.latency = '200us..2ms'\nworkload.keys = 0";
    let setup: Setup = toml::from_str(&format!("{common}\nhosts.key = true\n{rest}")).expect("a scenario");
    let report = setup.run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0]);
    report
}

#[test]
fn returning_rack_causes_few_suspicions_and_catches_up_soon() {
    let report = run("nodes = 200\nfor = '33s'\nheal = true\n\
                      fault = [{ kind = 'partition', at = '25s', who = '20', for = '8s' }]");
    assert!(report.suspected_among_healthy < 1_000, "{}", report.suspected_among_healthy);
    assert!(report.rounds_to_heal.is_some_and(|rounds| rounds <= 5.0), "{:?}", report.rounds_to_heal);
}

#[test]
fn pair_that_is_cut_off_reports_isolation() {
    let report = run("nodes = 200\nfor = '45s'\nfault = [{ kind = 'partition', at = '25s', who = '2', for = '20s' }]");
    assert_eq!(report.isolated, 2);
}

/// No two victims are neighbours, since one that is killed with its watcher takes twice as long. So does the verdict of
/// a node that hears of an accusation late, and has to verify it.
#[test]
fn starved_cluster_has_nearly_all_verdicts_on_a_killed_tenth_within_25_s() {
    const NODES: usize = 300;
    let mut links = LinkConfig::default();
    links.latency.min = Duration::from_micros(200);
    links.latency.max = Duration::from_millis(2);
    let mut world = World::new(0, links);
    world.set_max_datagram_bytes(1_160);
    world.detect_refusals(true);
    world.use_realistic_hosts(true);

    let mut ring = Vec::new();
    for index in 0..NODES {
        let mut config = Config::new(id(index, 1));
        config.seeds = vec![address(0)];
        ring.push((hash_of(&config.cluster_id, &config.node_id), index));
        world.add(config).expect("a valid config");
    }
    ring.sort_unstable();
    let introduction = world.introduction().expect("nodes run");
    (0..NODES).for_each(|index| world.introduce(index, &introduction));
    world.run_until(secs(25));

    // Each node gets 0.13 % of a core.
    let quota = world.add_quota(Duration::from_millis(39), Duration::from_millis(100));
    (0..NODES).for_each(|index| world.set_quota(index, Some(quota)));
    world.run_until(secs(35));
    ring.iter().step_by(10).for_each(|(_, index)| world.crash(*index));
    world.run_until(secs(60));

    let missing: usize = world.running().map(|index| live(&world, index).len().abs_diff(270)).sum();
    assert!(missing <= 16, "{missing} of 8,100 verdicts are missing");
}
