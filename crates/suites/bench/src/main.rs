//! The `tidings-bench` command: tidings, chitchat, foca and kinship over the same simulated links, and as real processes.
#![allow(clippy::print_stdout, reason = "a command prints")]

mod cli;
mod compare;
mod fleets;
mod freshness;
mod lookup_tables;
mod processes;
mod timetables;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    let done = match cli::Cli::parse().command {
        cli::Command::Run(args) => cli::run(&args),
        cli::Command::Compare(args) => compare::run(&args),
        cli::Command::Count(args) => cli::count(&args),
        cli::Command::Lookups(args) => lookup_tables::run(&args),
        cli::Command::Wire(args) => processes::run(&args),
        cli::Command::Fleet(args) => fleets::run(&args),
        cli::Command::Quota(args) => timetables::quota(&args),
        cli::Command::Writes(args) => timetables::writes(&args),
        cli::Command::Freshness(args) => freshness::measure(&args),
        cli::Command::Draw(args) => freshness::draw(&args),
        cli::Command::Costs(args) => timetables::costs(&args),
        cli::Command::WireJanitor { name } => tidings_bench::wire::clean_up(&name),
        cli::Command::WireCluster { inside } => processes::cluster(&inside),
        cli::Command::WireMember { member } => processes::member(&member),
        cli::Command::Perform { operation, nodes, times } => {
            operation.perform(nodes, times).map(|bytes| println!("{bytes}"))
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("tidings-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
