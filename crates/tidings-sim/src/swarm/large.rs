//! Large clusters with default settings, in which faults touch less than a third of the nodes.

use std::time::Duration;

use super::{count, once};
use crate::net::{Latency, LinkConfig};
use crate::random::Random;
use crate::run::setup::Setup;
use crate::scenario::fault::{Fault, FaultKind, Generation};
use crate::scenario::hosts::{Hosts, Quota};
use crate::scenario::{Scenario, Workload};
use crate::text::Who;

/// When the outage begins. The nodes have measured their links by then.
const START: Duration = Duration::from_secs(25);

/// How long a run continues after the outage. Its last crash must be known everywhere by then.
const AFTERMATH: Duration = Duration::from_secs(35);

pub(super) fn setup(seed: u64) -> Setup {
    let random = &mut Random::from_seed(seed.rotate_left(32) ^ 0x1a26e);
    let nodes = match seed {
        0..10 => 200,
        _ if seed % 100 == 99 => 1_000,
        _ => count(random, &[(150, 300)]),
    };

    // Each fault takes nodes of its own. Node 0 is spared, so that restarted nodes find a seed.
    let mut spare: Vec<usize> = (1..nodes).collect();
    let mut take = |random: &mut Random, sizes: &[(u64, u64)]| {
        let mut who: Vec<usize> =
            (0..count(random, sizes)).map(|_| spare.swap_remove(random.index(spare.len()))).collect();
        who.sort_unstable();
        who
    };

    let zone = (nodes as u64 / 6, nodes as u64 / 3 - 14);
    let cut_off = take(random, &[(1, 1), (2, 2), (5, 20), (15, 30), (15, 30), zone]);
    let (outage, end) = outage(random, nodes, cut_off);
    let mut faults = vec![outage];
    let meanwhile = |random: &mut Random| random.duration(START, end + Duration::from_secs(3));

    for power in [false, true] {
        faults.push(once(meanwhile(random), take(random, &[(1, 2)]), FaultKind::Crash { power }));
    }
    if random.chance(0.5) {
        let restart = FaultKind::Restart { down: Duration::from_secs(1), generation: Generation::New };
        let deploy = once(meanwhile(random), take(random, &[(2, 6)]), restart);
        faults.push(Fault { stagger: Duration::from_secs(1), ..deploy });
    }

    let tls = random.chance(0.25);
    let mut hosts = Hosts { key: !tls, ..Hosts::default() };
    if random.chance(0.5) {
        let who = match &faults[0].who {
            Who::Nodes(cut_off) if cut_off.len() * 3 < nodes && random.chance(0.5) => cut_off.clone(),
            _ => take(random, &[(1, 4)]),
        };
        let at = meanwhile(random);
        let duration = random.duration(Duration::from_secs(3), Duration::from_secs(20));
        if random.chance(0.5) {
            faults.push(once(at, who, FaultKind::Pause { duration }));
        } else {
            let time = Duration::from_micros(random.between(50, 200) * who.len() as u64);
            hosts.quotas.push(Quota { at, duration: Some(duration), ..Quota::new(Who::Nodes(who), time) });
        }
    }

    let latency = Latency { min: Duration::from_micros(200), max: Duration::from_millis(2), tail: 0.0 };
    let scenario = Scenario {
        name: format!("large swarm {seed}"),
        seed,
        nodes,
        seeds: 3,
        formed: true,
        duration: end + AFTERMATH,
        heal: true,
        tls,
        link: LinkConfig { latency, ..LinkConfig::default() },
        workload: Workload {
            keys: 1,
            writes_per_s: [0.0, 0.2][random.index(2)],
            messages_per_s: [0.0, 0.2][random.index(2)],
            ..Workload::default()
        },
        faults,
        ..Scenario::default()
    };
    Setup { scenario, hosts: Some(hosts) }
}

/// Returns a cut between `cut_off` and the other nodes, in one direction or both, and the time of its last end.
fn outage(random: &mut Random, nodes: usize, cut_off: Vec<usize>) -> (Fault, Duration) {
    let duration = Duration::from_secs(count(random, &[(3, 7), (7, 14), (7, 14), (15, 30), (15, 120)]) as u64);
    let rest = (0..nodes).filter(|node| !cut_off.contains(node)).collect();
    let mut fault = match random.index(4) {
        0 => once(START, cut_off, FaultKind::Cut { to: Who::Nodes(rest), duration }),
        1 => once(START, rest, FaultKind::Cut { to: Who::Nodes(cut_off), duration }),
        _ => once(START, cut_off, FaultKind::Partition { duration }),
    };

    if duration < Duration::from_secs(15) && random.chance(0.3) {
        fault.times = 3;
        fault.every = duration + random.duration(Duration::from_millis(300), Duration::from_secs(6));
    }
    let end = START + fault.every * fault.times.saturating_sub(1) + duration;
    (fault, end)
}
