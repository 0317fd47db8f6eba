//! Checks that `list.rs` names every scenario. An unlisted scenario would silently never run.

use std::fs;
use std::path::Path;

#[test]
fn each_scenario_is_listed_once() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let list = fs::read_to_string(source.join("list.rs")).unwrap();
    let listed: Vec<&str> = list.split_whitespace().collect();
    let mut count = 0;
    for entry in fs::read_dir(source).unwrap() {
        let source = fs::read_to_string(entry.unwrap().path()).unwrap();
        let names =
            source.lines().filter_map(|line| line.strip_prefix("pub async fn ")?.strip_suffix("<R: Runtime>() {"));
        for scenario in names {
            assert_eq!(listed.iter().filter(|word| **word == scenario).count(), 1, "{scenario}");
            count += 1;
        }
    }
    assert!(count > 40, "{count} scenarios");
}
