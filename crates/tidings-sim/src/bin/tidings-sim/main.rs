//! The `tidings-sim` command.

mod cli;
mod features;
mod input;
mod life;
mod ordinary;
mod plot;
mod pool;
mod replay;
mod report;
mod say;
mod search;
mod swarm;
mod trace_hash;
mod usage;
mod users;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    let done = match cli::Cli::parse().command {
        cli::Command::Run(args) => cli::run(&args),
        cli::Command::Swarm(args) => swarm::run(&args),
        cli::Command::Search(args) => search::run(&args),
        cli::Command::Users(args) => Ok(users::run(&args)),
        cli::Command::Ordinary(args) => Ok(ordinary::run(&args)),
        cli::Command::Life(args) => life::run(&args),
        cli::Command::Report(args) => report::run(&args),
        cli::Command::Replay(args) => replay::run(&args),
    };
    match done {
        Ok(code) => code,
        Err(error) => {
            eprintln!("tidings-sim: {error}");
            ExitCode::FAILURE
        }
    }
}
