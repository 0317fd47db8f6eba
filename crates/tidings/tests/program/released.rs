//! The exit codes of the first released version. The suite `tidings-released` compares the rest of the interface.

use crate::agent::Agent;
use crate::support::Running;

#[test]
fn commands_keep_their_released_exit_codes() {
    let agent = Agent::start("two", &["--set", "role=web"]);
    let api = agent.http();
    for line in include_str!("../released/exits.txt").lines() {
        let (code, command) = line.split_once(" tidings ").unwrap();
        let mut running = Running::start_with(&command.split(' ').collect::<Vec<_>>(), &[("TIDINGS_API", &api)]);
        let (status, _) = running.wait();
        assert_eq!(status.code(), code.parse().ok(), "{command}: {}", running.log());
    }
}

/// Runs `agent --print-config`, and returns its standard error.
fn warnings(flags: &[&str], variables: &[(&str, &str)]) -> String {
    let arguments = [&["agent", "--name", "one", "--print-config"], flags].concat();
    let output = crate::support::command(&arguments, variables).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn foreign_preset_variable_only_warns() {
    let said = warnings(&[], &[("TIDINGS_PRESET", "production")]);
    assert!(said.contains("TIDINGS_PRESET") && said.contains("no effect"), "{said}");
}

#[test]
fn raised_timeout_names_the_setting_that_makes_the_agent_wait() {
    for flag in ["--connect-timeout=10s", "--packet-timeout=10s"] {
        assert!(warnings(&[flag], &[]).contains("detection.probe_timeout"), "{flag}");
        for other in ["--preset=wan", "--detection-probe-timeout=1s", "--dialect=aiocluster"] {
            assert!(!warnings(&[flag, other], &[]).contains("upper limit"), "{flag} {other}");
        }
    }
}
