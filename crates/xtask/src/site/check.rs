//! The checks of the pages that need no build. Each returns what is wrong, one line for each fault.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::{Book, Runners};

/// The table that says what runs each documented command.
pub(super) const COMMANDS: &str = "crates/xtask/src/site/commands.txt";

/// Finds the commands that nothing runs, and the rows of [`COMMANDS`] that no page needs.
pub(super) fn commands(book: &Book, root: &Path) -> Result<Vec<String>> {
    let table = fs::read_to_string(root.join(COMMANDS)).with_context(|| format!("cannot read {COMMANDS}"))?;
    let missing = Runners::read(&table, root).context(COMMANDS)?.missing(book);
    Ok(missing.iter().map(|fault| format!("{fault}; update {COMMANDS}")).collect())
}

/// Finds the blocks of Rust that nothing compiles.
pub(super) fn rust(book: &Book, root: &Path) -> Result<Vec<String>> {
    let mut sources = Vec::new();
    read_sources(&root.join("crates"), &mut sources).context("cannot read the sources")?;
    Ok(book.rust_of_nobody(&sources).iter().map(|block| format!("{block}: no example or test has this code")).collect())
}

fn read_sources(folder: &Path, sources: &mut Vec<String>) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            read_sources(&path, sources)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            sources.push(fs::read_to_string(path)?);
        }
    }
    Ok(())
}
