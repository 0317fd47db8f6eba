//! The checks of the pages that need no build. Each returns what is wrong, one line for each fault.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::{Book, Runners};

/// The table that says what runs each documented command.
pub(super) const COMMANDS: &str = "crates/xtask/src/site/commands.txt";
/// The page that lists the deprecated names, and the heading of that list.
const DEPRECATED: (&str, &str) = ("docs/upgrading.md", "## Deprecated names");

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

/// Finds the deprecated items of the libraries that [`DEPRECATED`] does not list.
pub(super) fn deprecated(root: &Path) -> Result<Vec<String>> {
    let mut sources = Vec::new();
    for entry in fs::read_dir(root.join("crates"))? {
        let folder = entry?.path();
        if folder.join("api.txt").is_file() {
            read_sources(&folder.join("src"), &mut sources).context("cannot read the sources")?;
        }
    }

    let (path, heading) = DEPRECATED;
    let page = fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"))?;
    let (_, list) = page.split_once(heading).with_context(|| format!("{path} lacks the heading {heading}"))?;
    let missing = sources.iter().flat_map(|source| unlisted(source, list));
    Ok(missing.map(|name| format!("{path}: the deprecated name `{name}` is not listed")).collect())
}

/// Returns the names of the deprecated items in `source` that are not in the first column of the table in `list`.
pub(super) fn unlisted<'a>(source: &'a str, list: &str) -> Vec<&'a str> {
    const KEYWORDS: [&str; 10] = ["pub", "async", "const", "static", "fn", "type", "struct", "enum", "trait", "mod"];
    let listed: Vec<&str> = list.lines().filter_map(|row| row.split('|').nth(1)).flat_map(words).collect();

    let items = source.split("#[deprecated").skip(1).filter_map(|rest| {
        let (_, after) = rest.split_once("]\n")?;
        after.lines().find(|line| !line.trim_start().starts_with(['#', '/']))
    });
    let names = items.filter_map(|item| words(item).find(|word| !KEYWORDS.contains(word)));
    names.filter(|name| !listed.contains(name)).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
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
