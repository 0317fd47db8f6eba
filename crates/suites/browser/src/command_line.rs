//! The command line.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use tidings_harness::{Chromium, Program, build_folder, scenarios};

use crate::scenario;
use crate::stage::Stage;

#[derive(Parser)]
#[command(about, version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the paths of Chromium and its driver, or what is missing and how to install it
    Env,
    /// Run the scenarios and report the results
    Run {
        /// Run only this scenario; may be repeated [default: all]
        #[arg(long = "scenario", value_name = "NAME", value_parser = scenarios::names(scenario::ALL))]
        scenarios: Vec<String>,
        /// Run this `tidings` binary instead of building one
        #[arg(long, value_name = "PATH")]
        program: Option<PathBuf>,
        /// Keep the screenshots here [default: `browser` in cargo's target directory]
        #[arg(long, value_name = "DIRECTORY")]
        screenshots: Option<PathBuf>,
    },
}

/// Parses the command line and runs the subcommand.
pub(crate) fn obey() -> ExitCode {
    let done = match Arguments::parse().command {
        Command::Env => tell_environment(),
        Command::Run { scenarios, program, screenshots } => run(&scenarios, program, screenshots),
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn tell_environment() -> Result<ExitCode> {
    let Chromium { browser, driver } = Chromium::find()?;
    writeln!(std::io::stdout(), "{}\n{}", browser.display(), driver.display())?;
    Ok(ExitCode::SUCCESS)
}

fn run(chosen: &[String], program: Option<PathBuf>, screenshots: Option<PathBuf>) -> Result<ExitCode> {
    let chromium = Chromium::find()?;
    let program = program.map_or_else(Program::build, Program::at)?;
    let screenshots = screenshots.unwrap_or_else(|| build_folder().join("browser"));
    std::fs::create_dir_all(&screenshots)
        .with_context(|| format!("cannot make {}; name another with --screenshots", screenshots.display()))?;
    let stage = Stage::set(program, &chromium, screenshots)?;
    let code = scenarios::run(scenario::ALL, chosen, "", |scenario| scenario.run(&stage))?;
    writeln!(std::io::stdout(), "screenshots: {}", stage.screenshots().display())?;
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cli_definition_is_valid_and_lists_every_scenario() {
        <Arguments as clap::CommandFactory>::command().debug_assert();
        for scenario in scenario::ALL {
            Arguments::try_parse_from(["tidings-browser", "run", "--scenario", scenario.name]).unwrap();
        }
        assert!(Arguments::try_parse_from(["tidings-browser", "run", "--scenario", "no-such-story"]).is_err());
    }
}
