//! Tests that the README's program matches the example `simple`, which the tests run.

const README: &str = include_str!("../../../README.md");
const EXAMPLE: &str = include_str!("../examples/simple.rs");

#[test]
fn readme_snippet_matches_the_example() {
    let (_, code) = EXAMPLE.split_once("\n\n").expect("a blank line after the example's attributes");
    let (code, _) = code.split_once("\n#[test]").expect("a test at the example's end");
    assert!(
        README.contains(&format!("```rust\n{code}```\n")),
        "README.md and crates/tidings-tokio/examples/simple.rs differ; make them the same from the first blank line to the test"
    );
}
