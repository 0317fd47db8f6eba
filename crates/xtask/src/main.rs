//! `cargo xtask`: runs one of the repository's tools.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

#[derive(Parser)]
#[command(about, bin_name = "cargo xtask")]
enum Tool {
    /// Simulate the same seeds with and without a rule of the protocol
    #[cfg(unix)]
    Ablate(xtask::ablate::Args),
    /// List the public API in a rustdoc JSON file; `.ci/run api` does this for each library
    Api { json: PathBuf },
    /// Write the core's protobuf types from the schemas in proto
    #[cfg(feature = "codegen")]
    Codegen,
    /// Build the agents of the released versions, and print their paths
    Released,
    /// Check the documentation's links, commands and code
    #[command(subcommand)]
    Site(xtask::site::Command),
}

fn main() -> ExitCode {
    let outcome = match Tool::parse() {
        #[cfg(unix)]
        Tool::Ablate(args) => xtask::ablate::run(&args),
        Tool::Api { json } => xtask::api::run(&json),
        #[cfg(feature = "codegen")]
        Tool::Codegen => xtask::codegen::run(),
        Tool::Released => xtask::released::run(),
        Tool::Site(command) => xtask::site::run(command),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
