//! Seeds that once found a bug, and a few more.

use std::panic::catch_unwind;

use tidings_core::Dialect;
use tidings_sim::{Checks, Setup, run, swarm};

/// Seeds that once failed, one per line: the seed, then the bug that it found. The optional prefixes `edition N`,
/// and then `tidings`, select the edition of the swarm and the dialect.
const REGRESSIONS: &str = include_str!("regressions.txt");

/// Replays one line of [`REGRESSIONS`]. If it fails, returns why, and the command that repeats the run.
fn replay(line: &str) -> Option<String> {
    let (line, setup, edition): (_, fn(u64) -> Setup, _) = match line.split_at_checked("edition N ".len()) {
        Some(("edition 2 ", line)) => (line, swarm::setup, " --edition 2"),
        Some(("edition 3 ", line)) => (line, swarm::third_edition, " --edition 3"),
        Some(("edition 4 ", line)) => (line, swarm::large, " --edition 4"),
        Some(("edition 5 ", line)) => (line, swarm::recovery, " --edition 5"),
        _ => (line, |seed| swarm::scenario(seed).into(), ""),
    };
    let (line, dialect, flag) = match line.strip_prefix("tidings ") {
        Some(line) => (line, Dialect::Tidings, " --dialect tidings"),
        None => (line, Dialect::Aiocluster, ""),
    };
    let (seed, what) = line.split_once(' ').expect("a seed and what it found");
    let seed = seed.parse().expect("a number");

    let violations = catch_unwind(|| setup(seed).speaking(dialect).run().expect("a valid scenario").violations);
    let why = violations.unwrap_or_else(|_| vec!["it panics".to_owned()]).join("; ");
    let command = format!("tidings-sim run --swarm-seed {seed}{edition}{flag} --trace");
    (!why.is_empty()).then(|| format!("seed {seed} fails again ({what}): {why}\n  {command}"))
}

#[test]
#[ignore = "takes a minute"]
fn saved_regression_cases_still_pass() {
    let lines: Vec<&str> = REGRESSIONS.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).collect();
    assert!(!lines.is_empty(), "the list is empty");

    let failures: Vec<String> = lines.iter().copied().filter_map(replay).collect();
    assert!(failures.is_empty(), "{} of {} seeds fail:\n{}", failures.len(), lines.len(), failures.join("\n"));
}

#[test]
fn a_small_swarm_passes() {
    for seed in 5_000_000..5_000_010 {
        let report = run(&swarm::scenario(seed)).expect("a valid scenario");
        assert_eq!(report.violations, [""; 0], "tidings-sim run --swarm-seed {seed} --trace");
        assert!(report.rounds_to_heal.is_some());
    }
}

#[test]
fn small_swarm_passes_in_tidings_dialect() {
    for seed in 5_000_000..5_000_005 {
        let report = run(&swarm::scenario(seed).speaking(Dialect::Tidings)).expect("a valid scenario");
        assert_eq!(report.violations, [""; 0], "tidings-sim run --swarm-seed {seed} --dialect tidings --trace");
        assert!(report.rounds_to_heal.is_some());
    }
}

#[test]
fn same_seed_gives_identical_runs_regardless_of_observation() {
    for seed in 0..2 {
        let scenario = swarm::scenario(seed);
        let hash = |checks| {
            let mut scenario = scenario.clone();
            scenario.checks = checks;
            run(&scenario).expect("a valid scenario").trace_hash
        };
        let first = hash(Checks::Sampled);
        assert_eq!(first, hash(Checks::Sampled), "seed {seed}");
        assert_eq!(first, hash(Checks::Full), "seed {seed}");
        assert_eq!(first, hash(Checks::Off), "seed {seed}");
    }
}

#[test]
fn different_seeds_give_different_runs() {
    let hash = |seed| {
        let mut scenario = tidings_sim::Scenario::default();
        scenario.seed = seed;
        run(&scenario).expect("a valid scenario").trace_hash
    };
    assert_ne!(hash(7), hash(8));
}

#[test]
fn all_saved_scenarios_are_valid() {
    for folder in ["/scenarios", "/lives"] {
        let folder = format!("{}{folder}", env!("CARGO_MANIFEST_DIR"));
        let mut count = 0;
        for entry in std::fs::read_dir(&folder).expect("the folder") {
            let file = entry.expect("an entry").path();
            let text = std::fs::read_to_string(&file).expect("a text");
            let scenario: Setup = toml::from_str(&text).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
            scenario.validate().unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            count += 1;
        }
        assert!(count > 0, "{folder} is empty");
    }
}
