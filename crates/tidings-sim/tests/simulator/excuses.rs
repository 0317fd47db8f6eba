//! The users' swarm excuses only what the page of guarantees does.

use std::fs;
use std::path::Path;

fn on_one_line<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

#[test]
fn clauses_that_the_checks_quote_are_in_the_guarantees() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = on_one_line(fs::read_to_string(root.join("../../docs/guarantees.md")).unwrap().lines());
    let checks = fs::read_dir(root.join("src/campaigns/users/check")).unwrap().map(|file| file.unwrap().path());

    let mut quotes = Vec::new();
    for path in checks.chain([root.join("src/campaigns/users/check.rs")]) {
        let source = fs::read_to_string(path).unwrap();
        let comments = source.lines().filter_map(|line| line.trim().strip_prefix("//"));
        let comments = on_one_line(comments.map(|comment| comment.trim_start_matches(['/', '!'])));
        quotes.extend(comments.split('"').skip(1).step_by(2).map(str::to_owned));
    }
    assert!(!quotes.is_empty());

    quotes.retain(|quote| !page.contains(quote));
    assert!(quotes.is_empty(), "not in docs/guarantees.md: {quotes:#?}");
}
