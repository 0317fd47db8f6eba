//! Tests tidings and the real Python aiocluster in one cluster.
//!
//! `env` creates the Python environment, `record` records golden packets from real aiocluster nodes, and `run` runs the
//! scenarios: mixed clusters on loopback, each of which ends with a report of every member's view.

mod environment;
mod member;
mod mixed_cluster;
mod our_peer;
mod python_peer;
mod record;
mod relay;
mod report;
mod scenario;
mod security;
mod view;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};
use tidings_harness::scenarios;

use crate::environment::Environment;

#[derive(Parser)]
#[command(about, version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create the Python environment if it is missing, and print the path of its interpreter
    Env,
    /// Run the scenarios and report each member's final view
    Run {
        /// Run only this scenario; may be repeated [default: all]
        #[arg(long = "scenario", value_name = "NAME", value_parser = scenarios::names(scenario::ALL))]
        scenarios: Vec<String>,
    },
    /// Record golden packets from real aiocluster nodes into proto/vectors
    Record {
        /// Compare with the packets in proto/vectors and change nothing
        #[arg(long)]
        check: bool,
    },
}

fn main() -> ExitCode {
    match obey(Arguments::parse().command) {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn obey(command: Command) -> Result<ExitCode> {
    let environment = Environment::prepare()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let mut out = std::io::stdout();
    match command {
        Command::Run { scenarios: chosen } => {
            return scenarios::run(scenario::ALL, &chosen, report::HEADING, |scenario| {
                runtime.block_on(scenario.run(&environment))
            });
        }
        Command::Env => writeln!(out, "{}", environment.python.display())?,
        Command::Record { check: true } => {
            let packets = runtime.block_on(record::check(&environment))?;
            writeln!(out, "{packets} packets, each as it is in proto/vectors")?;
        }
        Command::Record { check: false } => {
            let packets = runtime.block_on(record::record(&environment))?;
            writeln!(out, "{packets} packets recorded in proto/vectors")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_consistent_and_knows_every_scenario() {
        Arguments::command().debug_assert();
        for scenario in scenario::ALL {
            Arguments::try_parse_from(["tidings-interop", "run", "--scenario", scenario.name]).unwrap();
        }
        assert!(Arguments::try_parse_from(["tidings-interop", "run", "--scenario", "no-such-story"]).is_err());
    }
}
