//! Checks the links, commands and Rust code in the repository's pages.

use tidings_harness::repository;

use super::{Book, check};

#[test]
fn every_link_leads_somewhere() {
    let dead = Book::read(&repository()).expect("the pages").dead_links();
    assert!(dead.is_empty(), "{}", dead.join("\n"));
}

#[test]
fn every_documented_command_is_run_or_has_an_exemption() {
    let faults = check::commands(&Book::read(&repository()).expect("the pages"), &repository()).expect("the table");
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn every_rust_snippet_in_the_manual_is_compiled() {
    let faults = check::rust(&Book::read(&repository()).expect("the pages"), &repository()).expect("the sources");
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
