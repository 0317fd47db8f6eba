//! Files written by the first released version are still read completely.

use std::process::{Command, Output};
use std::{env, fs, process};

use tidings_core::record::{End, FORMAT, Steps};
use tidings_sim::Scenario;
use toml::{Table, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const RECORDING: &[u8] = include_bytes!("released/node.tidings");
const SCENARIO: &str = include_str!("released/scenario.toml");

/// Returns whether `new` contains all the values of `old`.
fn holds(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Table(new), Value::Table(old)) => {
            old.iter().all(|(key, old)| new.get(key).is_some_and(|new| holds(new, old)))
        }
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| holds(new, old))
        }
        _ => new == old,
    }
}

#[test]
fn released_scenario_file_keeps_its_meaning() {
    let scenario: Scenario = toml::from_str(SCENARIO).expect("a released scenario parses");
    scenario.validate().expect("a released scenario is valid");
    let (old, new) = (SCENARIO.parse::<Table>(), Table::try_from(&scenario));
    let (old, new) = (Value::Table(old.expect("TOML")), Value::Table(new.expect("TOML")));
    assert!(holds(&new, &old), "something is lost or has another value:\n{new}");
}

#[test]
fn the_steps_of_a_recording_can_be_read() {
    let mut steps = Steps::new(RECORDING).expect("a released format");
    let (mut count, mut events) = (0, 0);
    while let Some(step) = steps.next_step().expect("a whole recording") {
        assert!(!step.input.to_string().is_empty());
        events += step.output.expect("its outputs are recorded").events.len();
        count += 1;
    }
    assert_eq!((count, events, steps.end()), (390, 18, End::Complete));
}

/// Replaces the recording's initial state with one that no version can decode.
fn with_another_state(recording: &[u8]) -> Vec<u8> {
    let (preamble, rest) = recording.split_at(12);
    let (header, rest) = rest.split_at(16);
    let len = u32::from_le_bytes(header[..4].try_into().expect("four bytes"));
    let state = b"another state";
    let new_len = u32::try_from(state.len()).expect("a short state");
    let lengths = [new_len, !new_len].map(u32::to_le_bytes).concat();
    let sum = xxh3_64_with_seed(state, 0).to_le_bytes();
    [preamble, &lengths, &sum, state, &rest[len as usize..]].concat()
}

fn replay(recording: &[u8], name: &str, flags: &[&str]) -> (Output, String) {
    let file = env::temp_dir().join(format!("tidings-released-{name}-{}", process::id()));
    fs::write(&file, recording).expect("a file");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings-sim"));
    let output = command.arg("replay").arg(&file).args(flags).output().expect("the command runs");
    fs::remove_file(file).expect("the file exists");
    let text = String::from_utf8(output.stdout.clone()).expect("text");
    (output, text)
}

#[test]
fn old_recording_names_the_commit_that_replays_it() {
    let recording = with_another_state(RECORDING);
    let (output, text) = replay(&recording, "short", &[]);
    assert_eq!(output.status.code(), Some(1), "the replay must fail");
    assert!(text.contains("commit 3cc0002") && text.contains("git checkout 3cc0002"), "{text}");
    assert!(text.contains("--verbose") && text.lines().count() < 6, "{text}");

    let (_, text) = replay(&recording, "long", &["--verbose"]);
    for shown in ["\nstep 1 at ", ": timeout\n", "    received: ", "    opens exchange ", "    event 1: "] {
        assert!(text.contains(shown), "{shown:?} is missing in\n{text}");
    }

    let mut newer = recording;
    newer[8..12].copy_from_slice(&(FORMAT + 1).to_le_bytes());
    let (output, _) = replay(&newer, "newer", &[]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains(&format!("format {}", FORMAT + 1)) && error.contains("version"), "{error}");
}
