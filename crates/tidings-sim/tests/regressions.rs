//! Scenarios that once found a bug, and a few more.

use std::fs;
use std::path::PathBuf;

use tidings_core::Dialect;
use tidings_sim::swarm::{self, Kind};
use tidings_sim::{Checks, Setup, run};

/// Seeds that once failed, one per line: the kind of scenario, the dialect, the seed, and the bug that it found.
const REGRESSIONS: &str = include_str!("regressions.txt");

/// Returns the scenario of a seed, and the command that runs it.
fn of_seed(kind: Kind, dialect: Dialect, seed: u64) -> (Setup, String) {
    (
        kind.setup(seed, dialect),
        format!("tidings-sim run --swarm-seed {seed} --kind {kind} --dialect {dialect} --trace"),
    )
}

fn saved_seeds() -> impl Iterator<Item = (Setup, String)> {
    REGRESSIONS.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).map(|line| {
        let [kind, dialect, seed, bug] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let dialect = toml::Value::from(dialect).try_into().expect("a dialect");
        let (mut setup, command) = of_seed(kind.parse().expect("a kind"), dialect, seed.parse().expect("a seed"));
        bug.clone_into(&mut setup.scenario.name);
        (setup, command)
    })
}

/// Returns each scenario in a folder of this crate, and the command that runs it.
fn saved_files(folder: &str) -> Vec<(Setup, String)> {
    let entries = fs::read_dir(PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(folder)).expect("the folder");
    let read = |file: PathBuf| {
        let text = fs::read_to_string(&file).expect("a text");
        let setup = toml::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
        (setup, format!("tidings-sim run --scenario {} --trace", file.display()))
    };
    let files: Vec<_> = entries.map(|entry| read(entry.expect("an entry").path())).collect();
    assert!(!files.is_empty(), "{folder} is empty");
    files
}

#[test]
#[ignore = "takes a minute"]
fn saved_regression_cases_still_pass() {
    let failure = |(setup, command): (Setup, String)| {
        let why = swarm::run(&setup).expect("a valid scenario").violations.join("; ");
        (!why.is_empty()).then(|| format!("{}: {why}\n  {command}", setup.scenario.name))
    };
    let failures: Vec<String> = saved_seeds().chain(saved_files("tests/regressions")).filter_map(failure).collect();
    assert!(failures.is_empty(), "{} cases fail again:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn small_swarm_passes_in_both_dialects() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        for seed in 5_000_000..5_000_012 {
            let (setup, command) = of_seed(Kind::Small, dialect, seed);
            let report = setup.run().expect("a valid scenario");
            assert_eq!(report.violations, [""; 0], "{command}");
            assert!(report.rounds_to_heal.is_some(), "{command}");
        }
    }
}

#[test]
fn same_seed_gives_identical_runs_regardless_of_observation() {
    for (seed, dialect) in [(0, Dialect::Aiocluster), (1, Dialect::Tidings)] {
        let hash = |checks| {
            let mut setup = Kind::Small.setup(seed, dialect);
            setup.scenario.checks = checks;
            setup.run().expect("a valid scenario").trace_hash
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
    let files = ["scenarios", "lives", "tests/regressions"].into_iter().flat_map(saved_files);
    for (setup, command) in files.chain(saved_seeds()) {
        setup.validate().unwrap_or_else(|error| panic!("{command}: {error}"));
    }
}
