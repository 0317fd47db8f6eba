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

#[test]
fn deprecated_name_must_be_in_the_first_column() {
    let source = "#[deprecated(note = \"use `new`\")]\n#[must_use]\npub const fn old() {}\npub fn new() {}\n\
                  #[deprecated]\npub old_field: u8,\n";
    assert_eq!(check::unlisted(source, "| `A::old`, `A::old_field` | `new` |"), [""; 0]);
    assert_eq!(check::unlisted(source, "| `A::old_field` | `old` |"), ["old"]);
    assert_eq!(check::unlisted(source, "`old_field`\n| `A::old` | `new` |"), ["old_field"]);
}
