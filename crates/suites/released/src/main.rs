//! Checks this version's programs against the released ones, which it builds from the repository's history. See this
//! crate's README.md.

mod agent;
mod broadcasts;
mod interface;
mod shared_keys;
mod upgrade;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::builder::PossibleValuesParser;
use clap::{Parser, Subcommand};
use tidings_harness::{Program, Release};

#[derive(Parser)]
#[command(about, version)]
struct Arguments {
    /// Check this `tidings` binary instead of building one
    #[arg(long, value_name = "PATH", global = true)]
    program: Option<PathBuf>,
    /// Check only against this release, given by its first seven digits
    #[arg(long, value_name = "COMMIT", value_parser = release, global = true)]
    release: Option<Release>,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Look for commands, flags, settings, routes and metrics that a release had and this version lacks
    Interface {
        /// Check this `tidings-sim` binary instead of building one
        #[arg(long, value_name = "PATH")]
        simulator: Option<PathBuf>,
        /// Compare with the recorded interfaces, and build no release
        #[arg(long)]
        recorded: bool,
    },
    /// Write down the interface of each release that commits.txt does not mark as covered
    Record,
    /// Replace agents of each release one by one, and go back, in several clusters side by side; and change a cluster's key
    Upgrade {
        /// Run only this cluster; may be repeated [default: all]
        #[arg(long = "cluster", value_name = "NAME", value_parser = PossibleValuesParser::new(upgrade::CLUSTERS.map(|it| it.0)))]
        clusters: Vec<String>,
    },
    /// Restart agents right after a broadcast, and check that they do not get it again
    Broadcasts,
    /// Start each release on a data directory with shared keys, beside a participant, and come back to this version
    SharedKeys,
    /// Measure the lag of key-values at 100 writes a second while nearly all, half and a few agents are of a release
    Freshness,
}

fn release(commit: &str) -> Result<Release, &'static str> {
    Release::all().find(|release| release.to_string() == commit).ok_or("commits.txt has no such commit")
}

/// Returns those of the `chosen` releases that are not older than `first`.
fn since(first: &str, chosen: &[Release]) -> impl Iterator<Item = Release> {
    Release::all().skip_while(move |release| release.to_string() != first).filter(|release| chosen.contains(release))
}

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(Arguments { program, release, command }: Arguments) -> Result<ExitCode> {
    let agent = program.map_or_else(Program::build, Program::at)?;
    let releases = match release {
        Some(release) => vec![release],
        None => Release::all().collect(),
    };

    let outcomes = match command {
        Command::Interface { simulator, recorded } => {
            let simulator = simulator.map_or_else(|| Program::build_named("tidings-sim"), Program::at)?;
            let check = if recorded { interface::check_recorded } else { interface::check };
            releases
                .into_iter()
                .filter(|it| !(recorded && it.is_covered()))
                .map(|it| (format!("the interface of {it}"), check(it, &agent, &simulator)))
                .collect()
        }
        Command::Record => {
            let needed = releases.into_iter().filter(|it| !it.is_covered());
            needed.map(|it| (format!("the interface of {it}"), interface::record(it))).collect()
        }
        Command::Upgrade { clusters } => upgrade::run(&clusters, &releases, &agent)?,
        Command::Broadcasts => broadcasts::run(&releases, &agent),
        Command::SharedKeys => shared_keys::run(&releases, &agent),
        Command::Freshness => upgrade::freshness(&releases, &agent),
    };
    anyhow::ensure!(!outcomes.is_empty(), "this check does not apply to that release; choose a later one");

    let mut code = ExitCode::SUCCESS;
    for (name, outcome) in outcomes {
        match outcome {
            Ok(summary) => writeln!(std::io::stdout(), "passed: {name}: {summary}")?,
            Err(error) => {
                writeln!(std::io::stdout(), "FAILED: {name}: {error:#}")?;
                code = ExitCode::FAILURE;
            }
        }
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_definition_is_valid() {
        <Arguments as clap::CommandFactory>::command().debug_assert();
    }
}
