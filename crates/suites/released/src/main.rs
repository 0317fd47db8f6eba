//! A rolling upgrade from the released version, and the way back.
//!
//! `tidings-released run` builds the agent of the released commit from the repository's history, and runs it with this
//! version's in one cluster. See this crate's README.md.

mod agent;
mod cluster;
mod story;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::thread;

use anyhow::{Result, anyhow};
use clap::builder::PossibleValuesParser;
use clap::{Parser, Subcommand};
use tidings_harness::{Program, released_program};

use crate::cluster::{Encryption, Variant};

const VARIANTS: [Variant; 5] = [
    Variant { name: "tidings", dialect: "tidings", encryption: Encryption::None },
    Variant { name: "tidings-tls", dialect: "tidings", encryption: Encryption::Tls },
    Variant { name: "aiocluster", dialect: "aiocluster", encryption: Encryption::None },
    Variant { name: "aiocluster-tls", dialect: "aiocluster", encryption: Encryption::Tls },
    Variant { name: "tidings-key", dialect: "tidings", encryption: Encryption::Key },
];

#[derive(Parser)]
#[command(about, version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Replace agents of the released version one by one, and go back, in several clusters side by side; and change a
    /// cluster's key
    Run {
        /// Only in this cluster; may be given several times [default: all]
        #[arg(long = "cluster", value_name = "NAME", value_parser = PossibleValuesParser::new(VARIANTS.map(|it| it.name)))]
        clusters: Vec<String>,
        /// Upgrade to this `tidings` binary instead of building one
        #[arg(long, value_name = "PATH")]
        program: Option<PathBuf>,
    },
}

fn main() -> ExitCode {
    let Command::Run { clusters, program } = Arguments::parse().command;
    match run(&clusters, program) {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(clusters: &[String], program: Option<PathBuf>) -> Result<ExitCode> {
    let variants = VARIANTS.iter().filter(|it| clusters.is_empty() || clusters.iter().any(|name| name == it.name));
    let new = program.map_or_else(Program::build, Program::at)?;
    let released;
    let old = match variants.clone().any(|it| it.encryption != Encryption::Key) {
        true => {
            released = released_program()?;
            &released
        }
        false => &new,
    };
    // They wait most of the time.
    let outcomes: Vec<(&str, Result<u64>)> = thread::scope(|scope| {
        let running: Vec<_> =
            variants.map(|variant| (variant.name, scope.spawn(|| story::play(*variant, old, &new)))).collect();
        let outcome =
            |played: thread::ScopedJoinHandle<'_, _>| played.join().unwrap_or_else(|_| Err(anyhow!("panicked")));
        running.into_iter().map(|(name, played)| (name, outcome(played))).collect()
    });
    let mut code = ExitCode::SUCCESS;
    for (name, outcome) in outcomes {
        match outcome {
            Ok(writes) => writeln!(
                std::io::stdout(),
                "passed: {name}: of {writes} writes none was lost, and nobody was taken for dead"
            )?,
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
    fn the_definition_is_sound() {
        <Arguments as clap::CommandFactory>::command().debug_assert();
    }
}
