//! Prints where the released versions are, for scripts that compare with them.

use std::io::Write as _;

use anyhow::Result;
use clap::Subcommand;
use tidings_harness::Release;

/// Which part of the releases is wanted.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write the files of each released commit to the build folder, and print the paths
    Source,
    /// Build the programs of each there, and print the paths of the agents
    Program,
}

/// Runs the command. Fails if the clone lacks a released commit, or if that does not build.
pub fn run(command: &Command) -> Result<()> {
    for release in Release::all() {
        let path = match command {
            Command::Source => release.source()?,
            Command::Program => release.program("tidings")?.path().to_owned(),
        };
        writeln!(std::io::stdout(), "{}", path.display())?;
    }
    Ok(())
}
