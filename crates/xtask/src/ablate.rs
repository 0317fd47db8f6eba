//! Ablation: runs the same simulated seeds with and without a rule of the protocol.
//!
//! The switches are planted in a copy of the core. The product has none.

mod rules;
mod tree;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use anyhow::{Context, Result, ensure};
use clap::builder::PossibleValuesParser;
use serde_json::Value;
use tidings_harness::{build_folder, repository};

use self::rules::{COMMON, RULES, SOURCES};
use self::tree::Tree;

/// The figures that are compared, each with its place in the simulator's report. Less is better.
const FIGURES: [(&str, &str); 4] = [
    ("false deaths", "/false_positives"),
    ("worst detection, s", "/detection_s/max"),
    ("time to heal, s", "/rounds_to_heal"),
    ("bytes/s a node", "/bytes_per_node_per_s"),
];

/// Runs the same seeds with and without a rule, and says whether the figures defend it.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The rules, which are switched off one at a time.
    #[arg(required = true, value_parser = PossibleValuesParser::new(RULES.iter().map(|rule| rule.name)))]
    rules: Vec<String>,

    /// Number of seeds for each scenario.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(2..))]
    seeds: u64,
}

/// Builds the simulator with all switches, and prints the figures of the chosen rules.
#[allow(clippy::print_stdout, reason = "it is a command")]
pub fn run(args: &Args) -> Result<()> {
    let folder = build_folder().join("ablate");
    let simulator = Tree::copy(&repository(), &folder, &switched(&repository())?, RULES.len())?.build_simulator()?;
    let (file, reached) = (folder.join("scenario.toml"), folder.join("reached"));

    for (number, rule) in RULES.iter().enumerate().filter(|(_, rule)| args.rules.iter().any(|name| name == rule.name)) {
        fs::write(&reached, "")?;
        let mut is_defended = false;
        for (name, scenario) in rule.scenarios {
            let has_key = !scenario.contains("tls = true");
            fs::write(&file, format!("{COMMON}\nhosts.key = {has_key}\n{scenario}"))?;
            let series = |off| (1..=args.seeds).map(|seed| simulate(&simulator, &file, seed, off, &reached)).collect();
            let (with, without): (Result<Vec<Value>>, _) = thread::scope(|scope| {
                let without = scope.spawn(|| series(Some(number)));
                (series(None), without.join())
            });
            let (with, without) = (with?, without.ok().context("a worker thread panicked")??);

            println!("{}, {name}: with the rule, and without", rule.name);
            for (figure, pointer) in FIGURES {
                let (with, without) = (Spread::of(&with, pointer), Spread::of(&without, pointer));
                let is_worse = without.is_worse_than(with);
                is_defended |= is_worse;
                println!("  {figure:20}{with}{without}{}", if is_worse { "worse" } else { "" });
            }

            let [with, without] = [with, without].map(|all| all.iter().filter(|it| !it["violated"].is_null()).count());
            is_defended |= without > with;
            if with + without > 0 {
                println!("  {:20}{with:9}{without:21}", "failed checks");
            }
        }

        let was_reached = fs::read_to_string(&reached)?.lines().any(|line| line == number.to_string());
        ensure!(was_reached, "no scenario reaches {}; give it one that does", rule.name);
        println!("{}: {}\n", rule.name, if is_defended { "defended" } else { "no figure is worse without it" });
    }
    Ok(())
}

/// Returns the files that have switches, with those planted.
fn switched(repository: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let mut files = BTreeMap::new();
    for (number, rule) in RULES.iter().enumerate() {
        for (file, code, addition) in rule.switches {
            let file = Path::new(SOURCES).join(file);
            let text = files.remove(&file).map_or_else(|| fs::read_to_string(repository.join(&file)), Ok)?;
            let count = text.matches(code).count();
            ensure!(count == 1, "{} has `{code}` {count} times; update the switch of {}", file.display(), rule.name);
            let addition = addition.replace("OFF", &format!("crate::ablation::is_off({number})"));
            files.insert(file, text.replace(code, &format!("{code} {addition}")));
        }
    }
    Ok(files)
}

/// Runs one seed, and returns its report. `off` is the number of the rule to leave out.
fn simulate(simulator: &Path, scenario: &Path, seed: u64, off: Option<usize>, reached: &Path) -> Result<Value> {
    let mut command = Command::new(simulator);
    command.args(["run", "--json", "--seed", &seed.to_string(), "--scenario"]).arg(scenario);
    command.env("RULES_REACHED", reached).env("RULE_OFF", off.map(|number| number.to_string()).unwrap_or_default());
    let output = command.output()?;
    serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

/// The mean and the standard deviation of a figure over the seeds.
#[derive(Clone, Copy, Debug)]
struct Spread {
    mean: f64,
    deviation: f64,
}

impl Spread {
    /// A run that has failed a check lacks some figures, and is left out of those.
    fn of(reports: &[Value], pointer: &str) -> Spread {
        let values: Vec<f64> = reports.iter().filter_map(|report| report.pointer(pointer)?.as_f64()).collect();
        let mean = values.iter().sum::<f64>() / values.len() as f64;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        Spread { mean, deviation: (squares / (values.len() as f64 - 1.0)).sqrt() }
    }

    fn is_worse_than(self, other: Spread) -> bool {
        self.mean > other.mean + other.deviation
    }
}

impl std::fmt::Display for Spread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:9.1} ± {:<9.1}", self.mean, self.deviation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_switch_finds_its_code() {
        switched(&repository()).unwrap();
    }

    #[test]
    fn figure_is_worse_only_beyond_the_spread_between_seeds() {
        let spread = |values: [u32; 3]| Spread::of(&values.map(Value::from), "");
        assert!(!spread([11, 12, 13]).is_worse_than(spread([8, 10, 12])));
        assert!(spread([12, 13, 14]).is_worse_than(spread([8, 10, 12])));
        assert!(spread([0, 0, 1]).is_worse_than(spread([0, 0, 0])));
    }
}
