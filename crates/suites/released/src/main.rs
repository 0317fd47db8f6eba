//! Checks this version's programs against the released ones, which it builds from the repository's history. See this
//! crate's README.md.

mod agent;
mod broadcasts;
mod commands;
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
    /// Replace agents of each release one by one, and go back, in several clusters side by side; and change a cluster's key
    Upgrade {
        /// Run only this cluster; may be repeated [default: all]
        #[arg(long = "cluster", value_name = "NAME", value_parser = PossibleValuesParser::new(upgrade::CLUSTERS.map(|it| it.0)))]
        clusters: Vec<String>,
    },
    /// Run this version's commands against an agent of each release, and each release's against an agent of this version
    Commands,
    /// Restart agents right after a broadcast, and check that they do not get it again
    Broadcasts,
    /// Pass a data directory to each release and back, and share keys between the versions
    SharedKeys,
    /// Measure the lag of key-values at 100 writes a second while nearly all, half and a few agents are of a release
    Freshness,
}

fn release(commit: &str) -> Result<Release, &'static str> {
    Release::all().find(|release| release.to_string() == commit).ok_or("commits.txt has no such commit")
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
        Command::Upgrade { clusters } => upgrade::run(&clusters, &releases, &agent)?,
        Command::Commands => commands::run(&releases, &agent),
        Command::Broadcasts => broadcasts::run(&releases, &agent),
        Command::SharedKeys => shared_keys::run(&releases, &agent),
        Command::Freshness => upgrade::freshness(&releases, &agent),
    };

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
