//! Additional conditions for four out of seven seeds: a run longer than the grace period, strangers, duplicate names,
//! changing addresses, or crowds of nodes that come and go or never existed.

use std::time::Duration;

use super::count;
use crate::net::{Latency, LinkConfig};
use crate::random::Random;
use crate::scenario::Scenario;
use crate::scenario::fault::{Fault, FaultKind, Generation};
use crate::text::Who;
use crate::world::Listens;
use crate::world::forgery::{ForgedStatus, Forgery};
use crate::world::stranger::{BEYOND_WHAT_IS_WRITTEN, ForgedAddress, ForgedGeneration, Lie};

/// Adds the condition that the scenario's seed selects. The remainders are chosen so that the seeds in
/// `regressions.txt` keep their scenarios.
pub(super) fn with_life(scenario: Scenario) -> Scenario {
    let random = &mut Random::from_seed(scenario.seed.rotate_left(32) ^ 0x11fe);
    match scenario.seed % 14 {
        0 | 7 => with_ages(scenario, random),
        1 | 8 => with_strangers(scenario, random),
        6 | 13 => with_doubles(scenario, random),
        3 => with_addresses(scenario, random),
        5 => with_crowds(scenario, random),
        2 | 4 | 9 | 11 => with_messages(scenario, random),
        _ if matches!(scenario.seed % 42, 24 | 38) => with_trifles(scenario, random),
        _ if scenario.seed % 42 == 26 => with_changes(scenario, random),
        _ => scenario,
    }
}

fn fault(at: Duration, who: Vec<usize>, kind: FaultKind) -> Fault {
    Fault { at, who: Who::Nodes(who), stagger: Duration::ZERO, times: 0, every: Duration::ZERO, kind }
}

/// Makes nodes come and go for several grace periods. Long gossip intervals keep the run cheap.
fn with_ages(mut scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(3, 8)]);
    let interval = Duration::from_secs(random.between(1, 10));
    let grace = (interval * count_u32(random, 20, 40)).max(Duration::from_secs(60));
    scenario.faults.retain(|fault| matches!(&fault.who, Who::Nodes(who) if who.iter().all(|index| *index < nodes)));
    scenario.faults.truncate(3);
    (scenario.nodes, scenario.seeds) = (nodes, scenario.seeds.min(nodes));
    (scenario.protocol.interval, scenario.protocol.dead_grace) = (interval, grace);
    scenario.duration = scenario.duration.max(grace * count_u32(random, 3, 5));
    scenario.workload.writes_per_s /= interval.as_secs_f64();
    scenario.workload.keys = scenario.workload.keys.min(8);
    let (at, duration) = (interval * 10, scenario.duration - interval * 10);
    scenario.faults.push(match random.index(5) {
        0 => {
            // A crash loop: one node crashes a few rounds after each start.
            let every = interval * count_u32(random, 2, 8);
            let times = u32::try_from(duration.as_nanos() / every.as_nanos()).unwrap_or(1);
            let kind = FaultKind::Restart { down: interval / 2, generation: Generation::New };
            Fault { times, every, ..fault(at, vec![random.index(nodes)], kind) }
        }
        1 => {
            // A rolling restart of all nodes, repeated every "night".
            let (stagger, every) = (interval * 4, grace / 2 + interval * 40);
            let times = u32::try_from(duration.as_nanos() / every.as_nanos()).unwrap_or(1);
            let kind = FaultKind::Restart { down: interval, generation: Generation::New };
            Fault { times, every, stagger, ..fault(at, (0..nodes).collect(), kind) }
        }
        _ => {
            let kind = FaultKind::Churn {
                interval: grace / count_u32(random, 2, 6),
                lives: random.duration(interval * 4, grace * 2),
                leave: random.chance(0.5),
                stable_names: random.chance(0.4),
                duration,
            };
            fault(at, Vec::new(), kind)
        }
    });
    scenario
}

/// Adds one or two strangers. Half of the time there are no other faults, so that the rule about lies applies.
fn with_strangers(mut scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(4, 10)]);
    (scenario.nodes, scenario.clusters) = (nodes, 1);
    scenario.seeds = scenario.seeds.min(nodes);
    scenario.tls = random.chance(0.5);
    if random.chance(0.5) {
        scenario.faults.clear();
        scenario.boot_over = Duration::ZERO;
        scenario.link = clean_links();
        scenario.protocol.interval = scenario.protocol.interval.max(Duration::from_millis(500));
        scenario.protocol.max_payload_size = vec![65_507];
    }
    scenario.faults.truncate(3);
    let mut at = scenario.protocol.interval * 30;
    for _ in 0..count(random, &[(1, 1), (1, 2)]) {
        let duration = Duration::from_secs(random.between(5, 60));
        let about = count(random, &[(1, 1), (1, nodes as u64)]);
        let told = count(random, &[(1, 1), (1, nodes as u64), (nodes as u64, nodes as u64)]);
        let lies: Vec<Lie> = (0..count(random, &[(1, 1), (1, 2)])).map(|_| lie(random)).collect();
        // Without certificates, a stranger that answers at its own address under another node's name is
        // indistinguishable from a restart of that node.
        let is_run_of_its_own = |lie: &Lie| matches!(lie, Lie::Run { at: ForgedAddress::Stranger, .. });
        let may_be_owner = scenario.tls || !lies.iter().any(is_run_of_its_own);
        let kind = FaultKind::Stranger {
            lies,
            to: Who::Nodes(random.sample(nodes, told)),
            to_owner: random.chance(0.2),
            as_owner: random.chance(0.2) && may_be_owner,
            unmarked: random.chance(0.3),
            interval: random.duration(Duration::from_millis(200), Duration::from_secs(2)),
            duration,
        };
        scenario.faults.push(fault(at, random.sample(nodes, about), kind));
        at += duration + Duration::from_secs(40);
    }
    // Half of the time, the run lasts long enough to check the recovery.
    let ends = if random.chance(0.5) { at } else { at - Duration::from_secs(35) };
    scenario.duration = scenario.duration.max(ends);
    scenario
}

fn lie(random: &mut Random) -> Lie {
    /// An increase larger than any peer accepts or any owner catches up with.
    const BEYOND: u64 = 3 << 30;
    let mut by = || [0, 1, 3, 1_000, (1 << 30) - 5_000, BEYOND][random.index(6)];
    let (heartbeat, version, above) = (by(), by(), by().max(1));
    match random.index(10) {
        0..=2 => Lie::Raise { heartbeat, version },
        3 => Lie::Beat {},
        4..=5 => Lie::Run {
            generation: [
                ForgedGeneration::Higher,
                ForgedGeneration::Newer,
                ForgedGeneration::Lower,
                ForgedGeneration::Same,
            ][random.index(4)],
            at: [ForgedAddress::Owner, ForgedAddress::Nobody, ForgedAddress::Stranger][random.index(3)],
        },
        6 => Lie::Farewell {},
        7 => Lie::Keys { above: above.max(BEYOND_WHAT_IS_WRITTEN) },
        8 => Lie::Revision { revision: u32::from(random.chance(0.5)) },
        _ => Lie::Invent { nodes: count_u32(random, 1, 50), beat: random.chance(0.5) },
    }
}

/// Replaces the faults with mild ones that must cause no false death: a few cut links, and one node that pauses briefly
/// or lies about others.
fn with_trifles(scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(5, 8), (9, 20)]);
    let mut scenario = in_good_order(scenario, nodes);
    scenario.duration = scenario.duration.max(Duration::from_secs(60));
    let (begin, mut left) = (scenario.protocol.interval * 25, (nodes - 1) / 2);
    while left > 0 {
        let some = 1 + random.index(left);
        let to = random.sample(nodes, some);
        left -= to.len();
        let at = random.duration(begin, scenario.duration);
        let duration = random.duration(Duration::from_secs(3), scenario.duration);
        let kind = FaultKind::Cut { to: Who::Nodes(to), duration };
        scenario.faults.push(fault(at, vec![random.index(nodes)], kind));
    }
    let (is_paused, who) = (random.chance(0.5), vec![random.index(nodes)]);
    let (kind, every) = match is_paused {
        true => (FaultKind::Pause { duration: Duration::from_millis(2_500) }, Duration::from_secs(10)),
        false => {
            let (about, claim) = (Who::Nodes((0..nodes).collect()), forgery(random));
            (FaultKind::Forge { about, claim }, Duration::from_secs(1))
        }
    };
    let times = u32::try_from((scenario.duration - begin).as_secs() / every.as_secs()).unwrap_or(1);
    scenario.faults.push(Fault { every, times, ..fault(begin, who, kind) });
    scenario
}

/// Returns a random false claim. Half of the claims accuse a node of being dead.
fn forgery(random: &mut Random) -> Forgery {
    let status = [ForgedStatus::Live, ForgedStatus::Dead, ForgedStatus::Replaced, ForgedStatus::Left][random.index(4)];
    let by = [BEYOND_WHAT_IS_WRITTEN, 1 << 23, (1 << 28) + (1 << 22), 1 << 62][random.index(4)];
    let key = random.chance(0.5).then(|| "tidings.left".to_string());
    match random.index(6) {
        0 => Forgery::Entry { status, incarnation: 0, version: by },
        1 => Forgery::Delta { version: by, collected: if random.chance(0.5) { by } else { 0 }, key },
        2 => Forgery::Sender { counter: by },
        _ => Forgery::Entry { status: ForgedStatus::Suspect, incarnation: 0, version: 0 },
    }
}

/// Adds guests that speak only aiocluster's dialect, so that the other nodes switch dialects. The switch must cause no
/// false death.
fn with_changes(scenario: Scenario, random: &mut Random) -> Scenario {
    let mut scenario = in_good_order(scenario, count(random, &[(3, 8)]));
    let begin = scenario.protocol.interval * 40;
    scenario.protocol.aiocluster_guests = true;
    scenario.duration = begin + Duration::from_secs(random.between(100, 250));
    let kind = FaultKind::Churn {
        interval: Duration::from_secs(random.between(10, 120)),
        lives: Duration::from_secs(random.between(5, 40)),
        leave: random.chance(0.5),
        stable_names: false,
        duration: Duration::from_secs(random.between(10, 150)),
    };
    scenario.faults.push(fault(begin, Vec::new(), kind));
    scenario
}

/// Resets the scenario to one cluster of `nodes` nodes that start together, with clean links and no faults.
fn in_good_order(mut scenario: Scenario, nodes: usize) -> Scenario {
    (scenario.nodes, scenario.clusters, scenario.boot_over) = (nodes, 1, Duration::ZERO);
    scenario.seeds = scenario.seeds.min(nodes);
    scenario.link = clean_links();
    scenario.protocol.interval = scenario.protocol.interval.max(Duration::from_millis(500));
    scenario.protocol.max_payload_size = vec![65_507];
    scenario.faults.clear();
    scenario
}

/// Returns fast links without loss.
pub(super) fn clean_links() -> LinkConfig {
    let latency = Latency { min: Duration::from_millis(1), max: Duration::from_millis(20), tail: 0.0 };
    LinkConfig { latency, ..LinkConfig::default() }
}

/// Makes users send messages to each other. This has no effect in aiocluster's dialect.
fn with_messages(mut scenario: Scenario, random: &mut Random) -> Scenario {
    scenario.workload.messages_per_s = [0.5, 2.0, 10.0][random.index(3)];
    scenario
}

/// Adds identity conflicts: two processes with one name, a clock in the future, a reused generation, or a restart
/// behind a partition.
fn with_doubles(mut scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(3, 8)]);
    (scenario.nodes, scenario.clusters) = (nodes, 1);
    scenario.seeds = scenario.seeds.min(nodes);
    scenario.tls = random.chance(0.2);
    scenario.faults.truncate(2);
    scenario.duration = scenario.duration.max(Duration::from_secs(60));
    for _ in 0..count(random, &[(1, 1), (1, 3)]) {
        let who = random.index(nodes);
        let at = random.duration(Duration::from_secs(5), scenario.duration * 3 / 4);
        let duration = random.duration(Duration::from_secs(1), scenario.duration / 3);
        let restart = |generation| FaultKind::Restart { down: Duration::from_secs(1), generation };
        match random.index(6) {
            0..=1 => {
                let listens = [Listens::Shares, Listens::TakesOver, Listens::Elsewhere][random.index(3)];
                scenario.faults.push(fault(at, vec![who], FaultKind::Clone { listens, duration }));
            }
            2 => {
                let generation = [Generation::New, Generation::Lower, Generation::Reused][random.index(3)];
                scenario.faults.push(fault(at, vec![who], FaultKind::Rival { generation, duration }));
            }
            3 => {
                scenario.faults.push(fault(at, vec![who], restart(Generation::Future)));
                scenario.faults.push(fault(at + duration, vec![who], restart(Generation::New)));
            }
            4 => scenario.faults.push(fault(at, vec![who], restart(Generation::Reused))),
            _ => {
                let mut side = random.sample(nodes, 1 + nodes / 3);
                side.push(who);
                let generation = [Generation::New, Generation::Lower, Generation::Reused][random.index(3)];
                scenario.faults.push(fault(at, side, FaultKind::Partition { duration }));
                scenario.faults.push(fault(at + duration / 2, vec![who], restart(generation)));
            }
        }
    }
    scenario
}

/// Adds address faults: a virtual seed address, nodes that cannot be dialled, or nodes that change their address.
fn with_addresses(mut scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(3, 10)]);
    (scenario.nodes, scenario.clusters) = (nodes, 1);
    scenario.seeds = scenario.seeds.min(nodes - 1);
    scenario.tls = random.chance(0.3);
    // Drop restarts with the same or a lower generation, because a move raises the generation itself.
    let is_apart =
        |kind: &FaultKind| !matches!(kind, FaultKind::Restart { generation: Generation::Same | Generation::Lower, .. });
    scenario.faults.retain(|fault| is_apart(&fault.kind));
    scenario.faults.truncate(3);
    scenario.duration = scenario.duration.max(Duration::from_secs(60));
    let seeds = scenario.first_nodes();
    let others: Vec<usize> = (seeds..nodes).collect();
    let (walled, moved) = others.split_at(random.index(others.len() + 1));
    scenario.virtual_seed = random.chance(0.5);
    if !walled.is_empty() && !scenario.virtual_seed {
        scenario.faults.push(fault(Duration::from_millis(1), walled.to_vec(), FaultKind::Undialable {}));
    }
    for index in moved {
        for _ in 0..count(random, &[(0, 2)]) {
            let at = random.duration(Duration::from_secs(10), scenario.duration);
            scenario.faults.push(fault(at, vec![*index], FaultKind::Move {}));
        }
    }
    scenario
}

/// Replaces the faults with mass leaves, churn, restarts or invented nodes, so that the precedence rule applies. The
/// member tables are small.
fn with_crowds(mut scenario: Scenario, random: &mut Random) -> Scenario {
    let nodes = count(random, &[(4, 12)]);
    (scenario.nodes, scenario.clusters, scenario.boot_over) = (nodes, 1, Duration::ZERO);
    scenario.seeds = scenario.seeds.min(nodes);
    scenario.link = clean_links();
    scenario.protocol.interval = scenario.protocol.interval.max(Duration::from_millis(500));
    scenario.protocol.gossip_count = 3;
    scenario.protocol.max_nodes = count(random, &[(64, 200)]);
    scenario.faults.clear();
    let begin = scenario.protocol.interval * 40;
    scenario.duration = scenario.duration.max(begin + Duration::from_secs(40));
    let rest = scenario.duration - begin;
    // At least two nodes stay.
    let (stay, go) = (2 + random.index(2), count(random, &[(1, nodes as u64 - 3)]));
    let mut who = random.sample(nodes, nodes);
    let mut going = who.split_off(stay.min(nodes - 1));
    going.truncate(go);
    let lies = |random: &mut Random| {
        let lies = vec![Lie::Invent { nodes: count_u32(random, 50, 500), beat: random.chance(0.5) }];
        FaultKind::Stranger {
            lies,
            to: Who::Nodes(who.clone()),
            to_owner: false,
            as_owner: false,
            unmarked: random.chance(0.3),
            interval: random.duration(Duration::from_millis(200), Duration::from_secs(1)),
            duration: rest / 2,
        }
    };
    match random.index(4) {
        0..=1 => {
            let stagger = random.duration(Duration::ZERO, Duration::from_millis(50));
            scenario.faults.push(Fault { stagger, ..fault(begin, going, FaultKind::Leave {}) });
        }
        2 => {
            let kind = FaultKind::Churn {
                interval: random.duration(Duration::from_millis(500), Duration::from_secs(5)),
                lives: random.duration(Duration::from_secs(5), Duration::from_secs(30)),
                leave: random.chance(0.5),
                stable_names: random.chance(0.4),
                duration: rest,
            };
            scenario.faults.push(fault(begin, Vec::new(), kind));
            scenario.faults.push(fault(begin, vec![0], lies(random)));
        }
        _ => {
            let down = random.duration(Duration::from_millis(100), rest / 4);
            let stagger = random.duration(Duration::ZERO, rest / 8);
            let restart = FaultKind::Restart { down, generation: Generation::New };
            scenario.faults.push(Fault { stagger, ..fault(begin, going, restart) });
            scenario.faults.push(fault(begin, vec![0], lies(random)));
        }
    }
    scenario
}

fn count_u32(random: &mut Random, low: u64, high: u64) -> u32 {
    u32::try_from(random.between(low, high)).unwrap_or(1)
}
