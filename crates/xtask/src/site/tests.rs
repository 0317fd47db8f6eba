//! Checks the links, commands and Rust code in the repository's pages.

use std::path::Path;
use std::{fs, io};

use tidings_harness::repository;

use super::{Book, Runners};

#[test]
fn every_link_leads_somewhere() {
    let dead = Book::read(&repository()).expect("the pages").dead_links();
    assert!(dead.is_empty(), "{}", dead.join("\n"));
}

#[test]
fn every_documented_command_is_run_or_has_an_exemption() {
    let runners = Runners::read(include_str!("commands.txt"), &repository()).expect("the table");
    let missing = runners.missing(&Book::read(&repository()).expect("the pages"));
    assert!(missing.is_empty(), "complete crates/xtask/src/site/commands.txt:\n{}", missing.join("\n"));
}

#[test]
fn every_rust_snippet_in_the_manual_is_compiled() {
    let mut sources = Vec::new();
    read_sources(&repository().join("crates"), &mut sources).expect("the sources");
    let missing = Book::read(&repository()).expect("the pages").rust_of_nobody(&sources);
    assert!(missing.is_empty(), "no example or test has the code of\n{}", missing.join("\n"));
}

fn read_sources(folder: &Path, sources: &mut Vec<String>) -> io::Result<()> {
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
