//! Unpacks or builds the released versions and prints their paths, for compatibility scripts.

use std::io::Write as _;

use anyhow::Result;
use clap::Subcommand;
use tidings_harness::Release;

/// The part of each release to prepare.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write the files of each released commit to the build folder, and print the paths
    Source,
    /// Build each released commit that no later one covers, and print the paths of the agent binaries
    Program,
}

/// Runs the command. Fails if a released commit is missing from the clone or does not build.
pub fn run(command: &Command) -> Result<()> {
    for release in Release::all() {
        let path = match command {
            Command::Source => release.source()?,
            Command::Program if release.is_covered() => continue,
            Command::Program => release.program("tidings")?.path().to_owned(),
        };
        writeln!(std::io::stdout(), "{}", path.display())?;
    }
    Ok(())
}
