//! `tidings completions` and `tidings manual`: shell completions and manual pages, generated from the definition of
//! the command line.

use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::path::Path;

use clap::CommandFactory;
use clap_complete::Shell;
use tidings_tokio::internal::shown_path;

use crate::cli::Cli;

/// Prints the completion script for `shell`.
pub(crate) fn completions(shell: Shell) -> Result<(), Box<dyn Error>> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "tidings", &mut script);
    match io::stdout().write_all(&script) {
        // The reader closed the pipe early, as `head` does.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

/// Writes manual pages for `tidings` and each subcommand into `directory`, creating it if needed.
pub(crate) fn manual(directory: &Path) -> Result<(), Box<dyn Error>> {
    fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(Cli::command(), directory)).map_err(
        |error| format!("cannot write manual pages into {}: {error}; use another directory", shown_path(directory)),
    )?;
    Ok(())
}
