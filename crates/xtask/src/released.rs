//! Prints where the released version is, for scripts that compare with it.

use std::io::Write as _;

use anyhow::Result;
use clap::Subcommand;
use tidings_harness::{released_program, released_source};

/// Which part of a release is wanted.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write the files of the released commit to the build folder, and print the path
    Source,
    /// Build its tidings binary there, and print the path
    Program,
}

/// Runs the command. Fails if the clone lacks the released commit, or if that does not build.
pub fn run(command: &Command) -> Result<()> {
    let path = match command {
        Command::Source => released_source()?,
        Command::Program => released_program()?.path().to_owned(),
    };
    Ok(writeln!(std::io::stdout(), "{}", path.display())?)
}
