//! Stored scenarios and recordings are read completely.

use std::path::Path;
use std::process::{Command, Output};
use std::{env, fs, process};

use tidings_core::internal::record::{FORMAT, Transcript};
use tidings_core::record::{self, End};
use tidings_core::{Address, Config, Instant, Lifetime, NodeId};
use tidings_sim::{LinkConfig, Scenario, World, address};
use toml::{Table, Value};
use xxhash_rust::xxh3::xxh3_64;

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
    let mut steps = Transcript::new(RECORDING).expect("a released format");
    let (mut count, mut events) = (0, 0);
    while let Some(step) = steps.next_step().expect("a whole recording") {
        assert!(!step.input.is_empty());
        events += step.outputs.expect("its outputs are recorded").lines().filter(|it| it.starts_with("event ")).count();
        count += 1;
    }
    assert_eq!((count, events, steps.end()), (390, 18, End::Complete));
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
fn recording_of_format_2_shows_its_steps_and_names_the_commit_that_replays_it() {
    let (output, text) = replay(RECORDING, "short", &[]);
    assert_eq!(output.status.code(), Some(1), "the replay must fail");
    assert!(text.contains("commit 3cc0002") && text.contains("git checkout 3cc0002"), "{text}");
    assert!(text.contains("--verbose") && text.lines().count() < 6, "{text}");

    let (_, text) = replay(RECORDING, "long", &["--verbose"]);
    for shown in ["\nstep 1 at ", ": timeout\n", "    received: ", "    opens exchange ", "    event 1: "] {
        assert!(text.contains(shown), "{shown:?} is missing in\n{text}");
    }
}

/// The lines of `replay --verbose` with the settings, members, key-values, inputs and outputs. It leaves out decoded
/// packets, which gain fields along with the wire protocol.
fn contents(text: &str) -> String {
    let starts = ["settings", "member ", "step ", "    "];
    let lines = text.lines().take_while(|line| !line.ends_with(" are recorded"));
    let lines = lines.filter(|line| starts.iter().any(|start| line.starts_with(start)));
    lines.filter(|line| !line.starts_with("    received: ")).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn every_stored_recording_shows_what_the_released_version_shows() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../suites/released/tests/recordings");
    let listed = fs::read_to_string(folder.join("shown.txt")).expect("the list of samples");
    let listed: Vec<_> = listed.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(listed.len() > 50, "{listed:?}");
    for line in listed {
        let (hash, sample) = line.split_once(' ').expect("a hash and a file");
        let (_, text) = replay(&fs::read(folder.join(sample)).expect("a sample"), "stored", &["--verbose"]);
        let shown = format!("{:016x}", xxh3_64(contents(&text).as_bytes()));
        assert_eq!(shown, hash, "{sample}: compare 'tidings-sim replay --verbose' of this build and of b960f7de");
    }
}

#[test]
fn recording_of_a_later_format_is_refused() {
    let mut newer = RECORDING.to_vec();
    newer[8..12].copy_from_slice(&(FORMAT + 1).to_le_bytes());
    let (output, _) = replay(&newer, "newer", &[]);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains(&format!("format {}", FORMAT + 1)) && error.contains("version"), "{error}");
}

#[test]
fn recording_of_format_12_shows_its_members_and_key_values() {
    let recording = include_bytes!("../../../suites/released/tests/recordings/12/with_datagrams_from_later_on.tidings");
    let members = record::summary(recording).expect("a summary").members;
    assert!(members.len() > 1 && members.values().any(|member| !member.keys.is_empty()));

    let (output, short) = replay(recording, "members", &[]);
    assert_eq!(output.status.code(), Some(1), "the replay must fail");
    assert!(short.contains("git checkout ed416ffe") && !short.contains("\nstep 1 at "), "{short}");
    let (_, long) = replay(recording, "all", &["--verbose"]);
    assert!(long.contains("\n    gossip_count = 3\n") && long.contains("\nstep 1 at "), "{long}");
    for text in [short, long] {
        for (name, member) in &members {
            let (_, shown) = text.split_once(&format!("\nmember {name} at {}", member.address)).expect("the member");
            let shown = shown.split("\nmember ").next().expect("its lines");
            assert!(shown.contains(&format!(": {}", member.state)), "{shown}");
            for (key, value) in member.keys.iter().filter_map(|(key, held)| Some((key, held.value.as_ref()?))) {
                assert!(shown.contains(&format!("\n    {key:?} = {value:?} (version ")), "{key} in {shown}");
            }
        }
    }
}

#[test]
fn recorded_text_reaches_the_terminal_escaped() {
    const ODD: &str = "odd\u{1b}[2J\u{9b}\r\u{202e}\nforged";
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..2 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.seeds = vec![address(0)];
        world.add(config).expect("a valid config");
    }
    let set = |world: &mut World, index| {
        world.set(index, ODD, ODD, Lifetime::Forever).expect("a running node").expect("a short value");
    };
    set(&mut world, 0);
    world.record(0);
    set(&mut world, 1);
    world.forget(0, &NodeId::new(ODD, 1, Address::new(ODD, 1))).expect("a running node").expect_err("no member");
    world.run_until(Instant::from_secs(5));

    let (output, text) = replay(world.recording(0).expect("a recording"), "odd", &["--verbose"]);
    assert!(output.status.success(), "{text}");
    let is_raw = |character: char| (character.is_control() && character != '\n') || character == '\u{202e}';
    assert!(!text.contains(is_raw), "{text:?}");
    assert!(!text.lines().any(|line| line.trim_start().starts_with("forged")), "{text}");
    for start in [r#"    "odd"#, "step ", "    refuses: ", "    event ", "    received: "] {
        let is_escaped = |line: &str| line.starts_with(start) && line.contains(r"odd\u{1b}[2J\u{9b}\r\u{202e}\nforged");
        assert!(text.lines().any(is_escaped), "{start:?} in\n{text}");
    }
}
