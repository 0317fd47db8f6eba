//! Realistic hosts for the scenario of a seed: encryption, links without datagrams, and processor quotas.

use std::time::Duration;

use super::count;
use crate::random::Random;
use crate::run::setup::Setup;
use crate::scenario::Scenario;
use crate::scenario::fault::FaultKind;
use crate::scenario::hosts::{Hosts, Quota};
use crate::text::Who;

/// Puts a scenario on realistic hosts, with quotas for half of the seeds. A third of those have almost no other faults,
/// so that the rules for healthy nodes apply.
pub(super) fn with_hosts(mut scenario: Scenario) -> Setup {
    let random = &mut Random::from_seed(scenario.seed.rotate_left(24) ^ 0x4057);
    let mut hosts = Hosts { key: !scenario.tls && random.chance(0.5), ..Hosts::default() };
    if random.chance(0.25) {
        hosts.tcp_only_links = [0.1, 0.5, 1.0][random.index(3)];
    }
    match random.index(6) {
        0 => hosts.quotas.push(starve_some(&mut scenario, random)),
        1 | 2 => {
            for _ in 0..count(random, &[(1, 1), (1, 3)]) {
                let nodes = scenario.nodes as u64;
                let starved = count(random, &[(1, 1), (1, nodes), (nodes, nodes)]);
                let at = if random.chance(0.2) {
                    Duration::ZERO
                } else {
                    random.duration(Duration::ZERO, scenario.duration)
                };
                hosts.quotas.push(Quota { at, ..quota(&scenario, starved, random) });
            }
        }
        _ => {}
    }
    Setup { scenario, hosts: Some(hosts) }.without_the_impossible()
}

/// Returns a quota for up to a third of a settled cluster, and removes all faults except crashes from the scenario.
fn starve_some(scenario: &mut Scenario, random: &mut Random) -> Quota {
    scenario.nodes = scenario.nodes.max(3);
    (scenario.clusters, scenario.boot_over) = (1, Duration::ZERO);
    scenario.link = super::life::clean_links();
    scenario.protocol.interval = scenario.protocol.interval.max(Duration::from_millis(500));
    scenario.protocol.max_payload_size = vec![65_507];
    let at = scenario.protocol.interval * 20;
    scenario.duration = at + Duration::from_secs(random.between(20, 60));
    scenario.faults.retain(|fault| matches!(fault.kind, FaultKind::Crash { .. }) && fault.at >= at);
    let starved = count(random, &[(1, scenario.nodes as u64 / 3)]);
    Quota { at, ..quota(scenario, starved, random) }
}

/// Returns a random quota for `starved` nodes, which gives each between a third and ten times a quiet node's usage.
fn quota(scenario: &Scenario, starved: usize, random: &mut Random) -> Quota {
    let mut who = random.sample(scenario.nodes, starved);
    who.sort_unstable();
    let period = Duration::from_millis([100, 100, 300, 1_000][random.index(4)]);
    let millionths = [200, 600, 2_000, 6_000][random.index(4)] * u32::try_from(starved).unwrap_or(1);
    let duration = random.chance(0.7).then(|| random.duration(Duration::from_secs(1), scenario.duration / 2));
    Quota { duration, period, ..Quota::new(Who::Nodes(who), period / 1_000_000 * millionths) }
}

/// Returns simpler variants of `hosts` for shrinking, the largest reductions first. `None` means ideal hosts.
pub(super) fn simpler(hosts: &Hosts) -> Vec<Option<Hosts>> {
    let mut all = vec![None, Some(Hosts::default())];
    for index in 0..hosts.quotas.len() {
        let mut other = hosts.clone();
        other.quotas.remove(index);
        all.push(Some(other));
    }
    for index in 0..hosts.faults.len() {
        let mut other = hosts.clone();
        other.faults.remove(index);
        all.push(Some(other));
    }
    all.push(Some(Hosts { uplink: None, ..hosts.clone() }));
    all.push(Some(Hosts { key: false, ..hosts.clone() }));
    all.push(Some(Hosts { tcp_only_links: 0.0, ..hosts.clone() }));
    all.push(Some(Hosts { misdirected_hosts: 0.0, ..hosts.clone() }));
    all.push(Some(Hosts { late_datagrams: 0.0, ..hosts.clone() }));
    all.push(Some(Hosts { reuse_connections: true, ..hosts.clone() }));
    all.push(Some(Hosts { proxied_hosts: 0.0, ..hosts.clone() }));
    all.push(Some(Hosts { nat_hosts: 0.0, ..hosts.clone() }));
    all
}
