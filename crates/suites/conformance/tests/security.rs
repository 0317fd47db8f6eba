//! Checks that each promise of SECURITY.md, and each entry under "cannot", has a test that attempts it.

use std::fs;
use std::path::Path;

const PAGE: &str = include_str!("../../../../SECURITY.md");
const ATTEMPTS: &str = include_str!("security.txt");

/// Returns the text from a heading to the next one.
fn section(heading: &str) -> &'static str {
    let (_, rest) = PAGE.split_once(heading).unwrap_or_else(|| panic!("SECURITY.md lacks {heading:?}"));
    rest.split("\n#").next().unwrap_or(rest)
}

/// Returns the first line of each promise, and each entry in the table's last column.
fn claims() -> Vec<&'static str> {
    let promises = section("## What tidings promises").lines().filter_map(|line| line.strip_prefix("- "));
    let rows = section("## What an attacker can do").lines().filter(|line| line.starts_with("| **"));
    let entries = rows.filter_map(|row| row.split('|').nth(3)).flat_map(|cell| cell.split(';')).map(str::trim);
    promises.chain(entries).filter(|claim| !claim.is_empty()).collect()
}

/// Returns the first words of each listed claim, with the lines that name its tests.
fn attempts() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    ATTEMPTS.split("\n\n").filter(|paragraph| !paragraph.starts_with('#')).filter_map(|paragraph| {
        let mut lines = paragraph.lines().map(str::trim);
        Some((lines.next()?, lines.collect()))
    })
}

#[test]
fn each_claim_is_attempted_and_each_attempt_has_a_claim() {
    let claims = claims();
    for claim in &claims {
        let is_attempted = attempts().any(|(words, tests)| claim.starts_with(words) && !tests.is_empty());
        assert!(is_attempted, "security.txt names no test for {claim:?}");
    }
    for (words, _) in attempts() {
        assert!(claims.iter().any(|claim| claim.starts_with(words)), "SECURITY.md no longer says {words:?}");
    }
}

#[test]
fn each_named_test_exists() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    for line in attempts().flat_map(|(_, tests)| tests) {
        let (file, test) = line.split_once(' ').unwrap_or_else(|| panic!("{line:?} is not a file and a test"));
        let source = fs::read_to_string(crates.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"));
        let is_defined =
            source.contains(&format!("fn {test}() {{")) || source.contains(&format!("fn {test}<R: Runtime>()"));
        assert!(is_defined, "{file} has no test {test}");
    }
}
