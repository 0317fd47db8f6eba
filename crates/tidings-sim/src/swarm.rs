//! Random scenarios: every seed describes a different one, and failing ones are shrunk.

mod connections;
mod datagrams;
mod hosts;
mod large;
mod life;
mod recovery;
mod writes;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use tidings_core::Dialect;

use crate::net::{Latency, LinkConfig};
use crate::outcome::Report;
use crate::random::Random;
use crate::run::run_and_catch;
use crate::run::setup::Setup;
use crate::scenario::fault::{Fault, FaultKind, Generation};
use crate::scenario::{Checks, Protocol, Scenario, ScenarioError, Workload};
use crate::text::Who;

/// What a seed describes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// 2 to 24 nodes with random settings, links, workload and faults. Three seeds in four have realistic
    /// [`Hosts`](crate::Hosts).
    #[default]
    Small,
    /// A large cluster, from which a node, a pair, a rack or a zone is cut off. Seeds below 10 have 200 nodes, those that
    /// end in 99 have 1,000, and the others 150 to 300.
    Large,
    /// 2 to 200 nodes, of which some crash during stalls, cuts, deafness, loss, steps of a clock or restarts at new
    /// addresses, perhaps behind a thin link.
    Recovery,
}

impl Kind {
    /// Generates the scenario of a seed. It is invalid unless this kind [has scenarios](Kind::speaks) in `dialect`.
    #[must_use]
    pub fn setup(self, seed: u64, dialect: Dialect) -> Setup {
        let setup = match self {
            Kind::Small => small(seed),
            Kind::Large => large::setup(seed),
            Kind::Recovery => recovery::setup(seed),
        };
        setup.speaking(dialect)
    }

    /// Whether this kind has scenarios in `dialect`.
    #[must_use]
    pub fn speaks(self, dialect: Dialect) -> bool {
        self == Kind::Small || dialect == Dialect::Tidings
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Small => "small",
            Kind::Large => "large",
            Kind::Recovery => "recovery",
        })
    }
}

impl FromStr for Kind {
    type Err = ScenarioError;

    fn from_str(text: &str) -> Result<Kind, ScenarioError> {
        let found = [Kind::Small, Kind::Large, Kind::Recovery].into_iter().find(|kind| kind.to_string() == text);
        found.ok_or_else(|| ScenarioError::new(format!("{text:?} is not a kind; write small, large or recovery")))
    }
}

/// The share of seeds in which a switch of the protocol is off.
const SWITCHED_OFF: f64 = 0.125;

/// Generates a scenario of [`Kind::Small`]. Each part draws from a generator of its own, so that a new part leaves the
/// rest of a seed's scenario as it is.
fn small(seed: u64) -> Setup {
    let random = &mut Random::from_seed(seed.rotate_left(16) ^ 0x5317);
    let mut scenario = scenario(seed);
    scenario.protocol.detect_refusals = !random.chance(SWITCHED_OFF);
    scenario.protocol.detect_lateness = !random.chance(SWITCHED_OFF);
    // Some checks need ideal hosts.
    if random.chance(0.25) {
        return scenario.into();
    }
    connections::with_reuse(datagrams::with_strays(writes::with_load(hosts::with_hosts(scenario))))
}

/// Generates the number of nodes, their settings, and the faults.
fn scenario(seed: u64) -> Scenario {
    let mut random = Random::from_seed(seed);
    let random = &mut random;
    let nodes = count(random, &[(2, 3), (4, 6), (4, 6), (7, 12), (13, 24)]);
    let workload = workload(random);
    let duration = Duration::from_secs(random.between(20, 120));
    let scenario = Scenario {
        name: format!("swarm {seed}"),
        seed,
        nodes,
        seeds: count(random, &[(1, 1), (1, 3)]).min(nodes),
        virtual_seed: false,
        formed: false,
        name_bytes: 0,
        clusters: if random.chance(0.1) { 2 } else { 1 },
        duration,
        boot_over: if random.chance(0.3) { duration / 4 } else { Duration::ZERO },
        heal: true,
        tls: false,
        day: None,
        checks: Checks::Sampled,
        protocol: protocol(random, nodes, &workload),
        link: link(random),
        faults: faults(random, nodes, duration),
        workload,
    };
    let scenario = if seed % 8 == 7 { with_repeated_generation(scenario) } else { scenario };
    life::with_life(scenario).without_impossible_faults()
}

/// Adds a case that random faults rarely produce: late in a long run, a well-known node restarts with the same
/// generation. For half of the seeds there are no writes, so that both runs have the same versions.
fn with_repeated_generation(mut scenario: Scenario) -> Scenario {
    let random = &mut Random::from_seed(!scenario.seed);
    scenario.duration = scenario.duration.max(Duration::from_secs(60));
    if random.chance(0.5) {
        scenario.workload.writes_per_s = 0.0;
    }
    let before_end = random.duration(Duration::from_secs(1), Duration::from_secs(3));
    let down = random.duration(Duration::ZERO, Duration::from_millis(500));
    scenario.faults.push(Fault {
        at: scenario.duration - before_end,
        who: Who::Nodes(vec![random.index(scenario.nodes)]),
        stagger: Duration::ZERO,
        times: 0,
        every: Duration::ZERO,
        kind: FaultKind::Restart { down, generation: Generation::Same },
    });
    scenario
}

/// Returns a random number from a randomly chosen one of the inclusive `ranges`.
fn count(random: &mut Random, ranges: &[(u64, u64)]) -> usize {
    let (low, high) = random.choose(ranges).copied().unwrap_or((1, 1));
    usize::try_from(random.between(low, high)).unwrap_or(usize::MAX)
}

fn once(at: Duration, who: Vec<usize>, kind: FaultKind) -> Fault {
    Fault { at, who: Who::Nodes(who), stagger: Duration::ZERO, times: 0, every: Duration::ZERO, kind }
}

fn workload(random: &mut Random) -> Workload {
    Workload {
        keys: count(random, &[(0, 2), (3, 8), (9, 20)]),
        value_bytes: count(random, &[(4, 20), (20, 120)]),
        writes_per_s: [0.0, 0.5, 2.0, 10.0][random.index(4)],
        deletes: random.chance(0.7),
        messages_per_s: 0.0,
    }
}

fn protocol(random: &mut Random, nodes: usize, workload: &Workload) -> Protocol {
    let defaults = Protocol::default();
    // If a digest held less than half of the nodes, heartbeats would arrive too rarely.
    let floor = (512 + workload.value_bytes).max(nodes * 50);
    let mut payload = || match random.index(3) {
        0 => 65_507,
        1 => floor + random.index(floor),
        _ => floor,
    };
    let max_payload_size = vec![payload(), payload()];
    Protocol {
        interval: Duration::from_millis(random.between(3, 15) * 100),
        gossip_count: count(random, &[(1, 3), (3, 3)]),
        max_payload_size,
        grace: Duration::from_secs(random.between(5, 60)),
        dead_grace: match random.index(3) {
            0 => defaults.dead_grace,
            _ => Duration::from_secs(random.between(30, 150)),
        },
        ..defaults
    }
}

fn link(random: &mut Random) -> LinkConfig {
    let min = Duration::from_micros(random.between(50, 5_000));
    let max = min + Duration::from_millis(random.between(0, 40));
    let mut sometimes = |probability: f64, worst: u64| {
        if random.chance(probability) { random.between(0, worst) as f64 / 100.0 } else { 0.0 }
    };
    let (loss, duplicate, reorder, tail) =
        (sometimes(0.6, 60), sometimes(0.5, 30), sometimes(0.5, 30), sometimes(0.3, 20));
    let bandwidth = if random.chance(0.15) { random.between(20_000, 200_000) } else { 0 };
    LinkConfig { latency: Latency { min, max, tail }, loss, duplicate, reorder, bandwidth }
}

fn faults(random: &mut Random, nodes: usize, duration: Duration) -> Vec<Fault> {
    let number = count(random, &[(0, 0), (1, 3), (2, 6), (4, 10)]);
    let longest = duration / 2;
    (0..number)
        .map(|_| {
            let many = count(random, &[(1, 1), (1, 1), (1, nodes as u64)]);
            let mut who = random.sample(nodes, many);
            who.sort_unstable();
            let at = random.duration(Duration::ZERO, duration);
            let kind = kind(random, nodes, longest);
            let stagger = if random.chance(0.3) { Duration::from_secs(random.between(1, 5)) } else { Duration::ZERO };
            Fault { at, who: Who::Nodes(who), stagger, times: 0, every: Duration::ZERO, kind }
        })
        .collect()
}

fn kind(random: &mut Random, nodes: usize, longest: Duration) -> FaultKind {
    let duration = random.duration(Duration::from_millis(100), longest);
    match random.index(16) {
        0 => FaultKind::Crash { power: random.chance(0.5) },
        1..=4 => FaultKind::Restart {
            down: random.duration(Duration::ZERO, longest),
            generation: match random.index(6) {
                0 => Generation::Same,
                1 => Generation::Lower,
                _ => Generation::New,
            },
        },
        5 => FaultKind::Leave {},
        6..=7 => FaultKind::Pause { duration },
        8 => FaultKind::Stall { duration },
        9 => FaultKind::Slow { delay: random.duration(Duration::ZERO, Duration::from_secs(2)), duration },
        10..=11 => FaultKind::Partition { duration },
        12 => FaultKind::Deaf { duration },
        13 => FaultKind::Cut { to: Who::Nodes(random.sample(nodes, 1 + nodes / 3)), duration },
        14 => FaultKind::Loss { loss: random.between(20, 100) as f64 / 100.0, duration },
        _ => match random.chance(0.5) {
            true => FaultKind::ClockJump { by: random.duration(Duration::from_millis(1), longest * 8) },
            false => FaultKind::ClockSkew { rate_ppm: [-200_000, -500, 500, 200_000][random.index(4)] },
        },
    }
}

/// Like [`Setup::run`], but a panic ends the run as a violation, with the panic's text.
///
/// # Errors
/// Returns an error if the setup is invalid.
pub fn run(setup: &Setup) -> Result<Report, ScenarioError> {
    run_and_catch(setup)
}

/// Shrinks a failing scenario while it still violates the same rule, in at most `budget` runs. Returns the smallest
/// one with its report, or `None` if the scenario does not fail.
#[must_use]
pub fn shrink(setup: &Setup, budget: usize) -> Option<(Setup, Report)> {
    shrink_with(setup, budget, |setup| run(setup).ok())
}

fn shrink_with(setup: &Setup, budget: usize, run: impl Fn(&Setup) -> Option<Report>) -> Option<(Setup, Report)> {
    let report = run(setup)?;
    let rule = report.violated?;
    let mut best = (setup.clone(), report);
    let mut runs = 0;
    'again: loop {
        for smaller in smaller(&best.0, &best.1) {
            if runs == budget {
                break 'again;
            }
            runs += 1;
            if let Some(report) = run(&smaller).filter(|report| report.violated == Some(rule)) {
                best = (smaller, report);
                continue 'again;
            }
        }
        break;
    }
    Some(best)
}

/// Returns smaller variants of a setup to try, the largest reductions first.
fn smaller(setup: &Setup, report: &Report) -> Vec<Setup> {
    let hosts = setup.hosts.iter().flat_map(hosts::simpler).map(|hosts| Setup { hosts, ..setup.clone() });
    let scenarios = smaller_scenarios(&setup.scenario, report).into_iter();
    let all = hosts.chain(scenarios.map(|scenario| Setup { scenario, hosts: setup.hosts.clone() }));
    all.map(Setup::without_the_impossible).filter(|other| other != setup).collect()
}

fn smaller_scenarios(scenario: &Scenario, report: &Report) -> Vec<Scenario> {
    let mut all = Vec::new();
    let mut with = |change: &dyn Fn(&mut Scenario)| {
        let mut other = scenario.clone();
        change(&mut other);
        all.push(other);
    };
    let half = scenario.faults.len() / 2;
    with(&|s| s.faults = Vec::new());
    with(&|s| s.faults.truncate(half));
    with(&|s| {
        s.faults.drain(..half);
    });
    for nodes in [scenario.nodes / 2, scenario.nodes - 1] {
        with(&|s| {
            s.nodes = nodes.max(1 + s.clusters).min(s.nodes);
            s.seeds = s.seeds.min(s.nodes);
        });
    }
    for index in 0..scenario.faults.len() {
        with(&|s| {
            s.faults.remove(index);
        });
    }
    let failed_at = Duration::from_secs_f64(report.virtual_s);
    // Keep the instant of the failure, because an event at that instant may be the cause.
    with(&|s| s.duration = s.duration.min(failed_at + Duration::from_millis(1)));
    with(&|s| s.duration /= 2);
    with(&|s| s.clusters = 1);
    with(&|s| s.boot_over = Duration::ZERO);
    with(&|s| s.link = LinkConfig { latency: s.link.latency, ..LinkConfig::default() });
    with(&|s| s.link.bandwidth = 0);
    with(&|s| s.link.reorder = 0.0);
    with(&|s| s.link.duplicate = 0.0);
    with(&|s| s.link.loss = 0.0);
    with(&|s| s.link.latency.tail = 0.0);
    with(&|s| s.workload.writes_per_s = 0.0);
    with(&|s| s.workload.deletes = false);
    with(&|s| s.workload.messages_per_s = 0.0);
    with(&|s| s.workload.keys /= 2);
    with(&|s| s.workload.keys = s.workload.keys.saturating_sub(1));
    with(&|s| s.protocol.max_payload_size = vec![65_507]);
    with(&|s| s.seeds = 1);
    with(&|s| s.tls = false);
    with(&|s| s.protocol.detect_refusals = true);
    with(&|s| s.protocol.detect_lateness = true);
    for index in 0..scenario.faults.len() {
        with(&|s| s.faults[index].stagger = Duration::ZERO);
        with(&|s| s.faults[index].times /= 2);
        with(&|s| s.faults[index].kind.halve());
        with(&|s| {
            if let Who::Nodes(who) = &mut s.faults[index].who {
                who.truncate(who.len().div_ceil(2));
            }
        });
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Rule;
    use crate::scenario::hosts::{Hosts, Quota};

    #[test]
    fn swarm_scenarios_are_valid_and_round_trip() {
        for seed in 0..300 {
            let small = [Dialect::Tidings, Dialect::Aiocluster].map(|dialect| Kind::Small.setup(seed, dialect));
            for setup in small.into_iter().chain([Kind::Large.setup(seed, Dialect::Tidings)]) {
                setup.validate().unwrap();
                let text = toml::to_string(&setup).unwrap();
                assert_eq!(toml::from_str::<Setup>(&text).unwrap(), setup, "{text}");
            }
        }
    }

    #[test]
    fn each_switch_is_off_in_about_one_seed_of_eight() {
        let setups: Vec<Setup> = (0..1_600).map(|seed| Kind::Small.setup(seed, Dialect::Tidings)).collect();
        let protocols = || setups.iter().map(|setup| &setup.scenario.protocol);
        let hosts = || setups.iter().filter_map(|setup| setup.hosts.as_ref());
        for (off, all) in [
            (protocols().filter(|it| !it.detect_refusals).count(), setups.len()),
            (protocols().filter(|it| !it.detect_lateness).count(), setups.len()),
            (hosts().filter(|it| !it.reuse_connections).count(), hosts().count()),
        ] {
            assert!((all / 11..all / 6).contains(&off), "{off} of {all}");
        }
    }

    #[test]
    fn failing_scenario_shrinks_to_a_minimal_one() {
        let crash = fault_of(1, FaultKind::Crash { power: false });
        let leave = fault_of(2, FaultKind::Leave {});
        let faults = vec![leave.clone(), crash.clone(), leave];
        let large = Scenario { nodes: 12, seeds: 9, tls: true, faults, ..Scenario::default() };
        let some = run(&Scenario { nodes: 1, duration: Duration::from_secs(1), ..Scenario::default() }.into()).unwrap();
        let fails = |setup: &Setup| {
            setup.validate().unwrap();
            let violated = setup.scenario.faults.contains(&crash).then_some(Rule::Agreement);
            Some(Report { violated, virtual_s: 60.0, ..some.clone() })
        };
        let quotas = vec![Quota::new(Who::Nodes(vec![11]), Duration::from_millis(1))];
        let large = Setup { scenario: large, hosts: Some(Hosts { quotas, ..Hosts::default() }) };
        let (Setup { scenario: small, hosts }, _) = shrink_with(&large, 400, fails).unwrap();
        assert_eq!(hosts, None);
        assert_eq!((small.nodes, small.seeds, small.tls, small.faults), (2, 1, false, vec![crash.clone()]));
        assert!(shrink_with(&Setup::default(), 400, fails).is_none(), "a passing scenario is not shrunk");
    }

    fn fault_of(node: usize, kind: FaultKind) -> Fault {
        let (at, stagger, every) = (Duration::from_secs(10), Duration::ZERO, Duration::ZERO);
        Fault { at, who: Who::Nodes(vec![node]), stagger, times: 0, every, kind }
    }
}
