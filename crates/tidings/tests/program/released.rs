//! What the first released version offered is still there. The files in `tests/released` are what that one printed.

use std::collections::BTreeMap;
use std::path::Path;

use tidings_harness::lost_from_help;
use toml::{Table, Value};

use crate::agent::Agent;
use crate::support::{Running, field};

/// Settings that print-config shows under another name now: the released one, and the new one.
const RENAMED: [(&str, &str); 0] = [];

/// Settings by their names, as in `http.listen`.
fn settings(printed: &str) -> BTreeMap<String, Value> {
    fn add(place: &str, table: Table, settings: &mut BTreeMap<String, Value>) {
        for (key, value) in table {
            let name = format!("{place}{key}");
            match value {
                Value::Table(table) if name != "key_values" => add(&format!("{name}."), table, settings),
                value => _ = settings.insert(name, value),
            }
        }
    }
    let mut settings = BTreeMap::new();
    add("", printed.parse().unwrap(), &mut settings);
    settings
}

/// The settings are printed whatever they are worth. No agent starts with all of them at once, so the exit code says
/// nothing here.
fn print_config(flags: &[&str], env: &[(&str, &str)]) -> String {
    let mut running = Running::start_with(&[&["agent", "--print-config"], flags].concat(), env);
    let (_, lines) = running.wait();
    assert!(!lines.is_empty(), "{}", running.log());
    lines.join("\n")
}

fn assert_same(released: &str, now: &str) {
    let now = settings(now);
    let released = settings(released);
    assert!(released.len() > 50, "{released:?}");
    for (name, value) in released {
        let name = RENAMED.iter().find(|(old, _)| *old == name).map_or(name.as_str(), |(_, new)| *new);
        assert_eq!(now.get(name), Some(&value), "{name}");
    }
}

/// The flag or variable that each setting came from, as the released version told behind it, and the words it had.
fn given(released: &str) -> Vec<(&str, Vec<String>)> {
    let words = |value: &Value| match value {
        Value::Array(items) => items.iter().map(|item| item.as_str().unwrap().to_string()).collect(),
        Value::Table(pairs) => pairs.iter().map(|(key, value)| format!("{key}={}", value.as_str().unwrap())).collect(),
        Value::String(text) => vec![text.clone()],
        value => vec![value.to_string()],
    };
    let lines = released.lines().filter_map(|line| line.split_once("  # from "));
    lines.map(|(line, source)| (source, words(line.parse::<Table>().unwrap().values().next().unwrap()))).collect()
}

#[test]
fn each_command_and_flag_is_still_taken() {
    let program = Path::new(env!("CARGO_BIN_EXE_tidings"));
    let lost = lost_from_help(program, include_str!("../released/help.txt")).unwrap();
    assert!(lost.is_empty(), "{lost:#?}");
}

#[test]
fn each_setting_has_the_same_default() {
    assert_same(include_str!("../released/defaults.toml"), &print_config(&[], &[]));
}

#[test]
fn each_flag_sets_what_it_set() {
    let released = include_str!("../released/flags.toml");
    let flags: Vec<String> = given(released)
        .into_iter()
        .flat_map(|(flag, words)| words.into_iter().map(move |word| format!("{flag}={word}")))
        .collect();
    assert_same(released, &print_config(&flags.iter().map(String::as_str).collect::<Vec<_>>(), &[]));
}

#[test]
fn each_variable_sets_what_it_set() {
    let released = include_str!("../released/variables.toml");
    let variables: Vec<_> = given(released).into_iter().map(|(name, words)| (name, words.join(","))).collect();
    let variables: Vec<_> = variables.iter().map(|(name, words)| (*name, words.as_str())).collect();
    assert_same(released, &print_config(&[], &variables));
}

#[test]
fn each_command_ends_with_the_same_exit_code() {
    let agent = Agent::start("two", &["--set", "role=web"]);
    let api = agent.http();
    for line in include_str!("../released/exits.txt").lines() {
        let (code, command) = line.split_once(" tidings ").unwrap();
        let mut running = Running::start_with(&command.split(' ').collect::<Vec<_>>(), &[("TIDINGS_API", &api)]);
        let (status, _) = running.wait();
        assert_eq!(status.code(), code.parse().ok(), "{command}: {}", running.log());
    }
}

#[test]
fn the_line_that_says_ready_has_all_its_fields() {
    let agent = Agent::start("two", &[]);
    let released = include_str!("../released/ready.txt");
    for pair in released.trim().split(' ') {
        field(&agent.ready, pair.split_once('=').unwrap().0);
    }
}
