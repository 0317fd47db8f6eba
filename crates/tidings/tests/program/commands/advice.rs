//! The commands that hints and errors advise work as printed, whatever the names.

use std::path::Path;
use std::process::Command;

use crate::agent::Agent;
use crate::support::eventually;
use crate::support::tidings::{Ended, tidings, with_input};

const NAMES: [&str; 4] = ["it's", "-rf", "two  \"words\" $home", "a\\'; exit 9"];

/// Runs a command against the agent, and then in a shell the one command that it advises.
fn follows_advice(agent: &Agent, verb: &str, words: &[&str]) -> Ended {
    let advice = tidings(&[&[verb, "--api", &agent.api(), "--"], words].concat()).err;
    let commands = Vec::from_iter(advice.lines().filter(|line| line.starts_with("  tidings ")));
    assert_eq!(commands.len(), 1, "{advice}");

    let mut shell = Command::new("/bin/sh");
    shell.env_clear().env("PATH", Path::new(env!("CARGO_BIN_EXE_tidings")).parent().unwrap());
    // Should the command lack the address, it must not reach the default one.
    shell.env("TIDINGS_API", "unusable");
    let ended = with_input(shell, commands[0].as_bytes());
    assert_eq!(ended.code, Some(0), "{advice}{ended:?}");
    ended
}

#[test]
fn service_is_drained_in_advance_and_undrained_as_advised() {
    let one = Agent::start("one", &[]);
    for name in NAMES {
        follows_advice(&one, "drain", &[name]);
        let ended = follows_advice(&one, "undrain", &[]);
        assert!(ended.out.starts_with("undrained the service "), "{ended:?}");
    }
}

#[test]
fn drain_of_the_host_ends_as_advised() {
    let one = Agent::start("one", &["--set", "service.orders=10.0.0.5:80"]);
    one.run(&["drain", "--force"]);
    assert_eq!(follows_advice(&one, "undrain", &["orders"]).done(), "undrained the host one\n");
}

#[test]
fn name_in_place_of_a_filter_leads_to_its_keys() {
    for name in NAMES {
        let agent = Agent::start_by("one", &["--set", "role=web"], |args| {
            crate::support::Running::start(&[&["agent", &format!("--name={name}")], &args[3..]].concat())
        });
        assert!(follows_advice(&agent, "members", &[name]).done().contains("role  web"));
    }
}

#[test]
fn service_in_place_of_a_member_leads_to_its_history() {
    let one = Agent::start("one", &[]);
    eventually("a synced history", || one.run(&["history", "nobody"]).err.find("nothing in"));
    for name in NAMES {
        one.run(&["set", &format!("service.{name}"), "10.0.0.5:80"]);
        assert!(!follows_advice(&one, "history", &[name]).err.contains("is a service"));
    }
}
