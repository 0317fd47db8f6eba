//! The rules that docs/protocol.md names are exactly those that the code cites in its `Protocol:` comments.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const PROTOCOL: &str = include_str!("../../../docs/protocol.md");

/// Returns the names of all rules. A name is a code span that is followed by its kind, in a table or in parentheses.
fn named_rules() -> BTreeSet<String> {
    let text = PROTOCOL.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut names = BTreeSet::new();
    for kind in ["required", "safeguard", "tuning"] {
        for ending in [format!("` | {kind} |"), format!("`, {kind})")] {
            for (end, _) in text.match_indices(&ending) {
                let (_, name) = text[..end].rsplit_once('`').expect("a code span has a start");
                assert!(names.insert(name.to_owned()), "two rules are named {name}");
            }
        }
    }
    names
}

fn collect_citations(folder: &Path, cited: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).expect("the sources are here") {
        let path = entry.expect("the sources are here").path();
        if path.is_dir() {
            collect_citations(&path, cited);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for line in fs::read_to_string(&path).expect("a source is text").lines() {
                if let Some((_, names)) = line.split_once(" Protocol: `") {
                    cited.extend(names.trim_end_matches("`.").split("`, `").map(String::from));
                }
            }
        }
    }
}

#[test]
fn every_rule_is_cited_and_every_citation_names_a_rule() {
    let core = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut cited = BTreeSet::new();
    collect_citations(&core.join("src"), &mut cited);
    collect_citations(&core.join("../tidings-driver/src"), &mut cited);
    collect_citations(&core.join("../tidings-services/src"), &mut cited);
    let named = named_rules();
    assert!(!named.is_empty());
    assert!(!PROTOCOL.contains("\n| rule |"), "a table of rules lacks the columns `name` and `kind`");

    let uncited: Vec<_> = named.difference(&cited).collect();
    assert!(uncited.is_empty(), "no code cites these rules of docs/protocol.md: {uncited:?}");
    let unknown: Vec<_> = cited.difference(&named).collect();
    assert!(unknown.is_empty(), "docs/protocol.md has no rules with these names: {unknown:?}");
}
