//! Tests of the processes that `follow` and `listen` start.

use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use super::tidings::tidings;
use crate::agent::Agent;
use crate::support::{Running, eventually};

/// Starts a command of `tidings` by way of the shell commands `before`. It runs `script`, and all its output is stdout.
fn start(agent: &Agent, before: &str, words: &[&str], script: &str) -> Running {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("{before}\nexec \"$@\" 2>&1"), "sh", env!("CARGO_BIN_EXE_tidings")]);
    shell.args(words).args(["--api", &agent.http(), "--", "sh", "-c", script]);
    shell.stdin(Stdio::null()).stdout(Stdio::piped());
    let running = Running::spawn(shell);
    eventually("stream", || (agent.metric("tidings_event_streams") > 0.0).then_some(()));
    running
}

fn query(api: &str) -> String {
    tidings(&["query", "x", "--wait", "20s", "--api", api]).done()
}

fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().unwrap()).unwrap()
}

#[test]
#[ignore = "runs alone"]
fn command_that_starts_a_daemon_answers_and_the_daemon_lives_on() {
    let agent = Agent::start("a", &[]);
    let script = "(sleep 4; echo more; echo alive >&2) & echo started";
    let mut listener = start(&agent, "", &["listen", "--kill-after", "3s"], script);
    assert_eq!(query(&agent.http()), "a: started\n1 of 1 answered\n");
    assert_eq!(listener.next_line(), "alive");
}

#[test]
fn query_is_answered_despite_sigterm() {
    let agent = Agent::start("a", &[]);
    let mut listener = start(&agent, "", &["listen"], "kill $PPID; sleep 1; echo done");
    assert_eq!(query(&agent.http()), "a: done\n1 of 1 answered\n");
    assert!(listener.wait().0.success());
}

#[test]
fn second_sigterm_or_sighup_kills_the_children_of_the_command() {
    // Under `nohup`, the tests pass an ignored SIGHUP on.
    let hangs_up =
        cfg!(target_os = "linux") && !Command::new("sh").args(["-c", "kill -HUP $$"]).status().unwrap().success();
    for (signal, code) in [(Signal::TERM, 0)].into_iter().chain(hangs_up.then_some((Signal::HUP, 129))) {
        let agent = Agent::start("a", &[]);
        let mut follower = start(&agent, "", &["follow"], "(echo running; sleep 20; echo survived); exit");
        assert_eq!(follower.next_line(), "running");
        eventually("exit", || {
            follower.signal(signal);
            follower.ended()
        });

        let (status, rest) = follower.wait();
        assert!(status.code() == Some(code) && !rest.contains(&"survived".to_owned()), "{status} {rest:?}");
    }
}

#[test]
fn sighup_stays_ignored_under_nohup() {
    let agent = Agent::start("a", &[]);
    let mut follower = start(&agent, "trap '' HUP", &["follow"], "kill -HUP $PPID; sleep 1; echo done");
    assert_eq!(follower.next_line(), "done");
}

#[test]
fn hung_command_is_reported() {
    let agent = Agent::start("a", &[]);
    let mut follower = start(&agent, "", &["follow"], "echo $$; exec sleep 60");
    let command = pid(&follower.next_line());
    let said = follower.next_line();
    kill_process(command, Signal::KILL).unwrap();
    assert!(said.contains("sh has been running for 10s") && said.contains("--kill-after"), "{said}");
}

/// A container's first process inherits orphans in the same way.
#[test]
fn inherited_children_do_not_stay_zombies() {
    for script in ["echo running", "echo running; while kill -0 $PPID; do sleep 1; done"] {
        let agent = Agent::start("a", &[]);
        let mut follower = start(&agent, "sleep 60 & echo $!", &["follow"], script);
        let inherited = pid(&follower.next_line());
        assert_eq!(follower.next_line(), "running");
        kill_process(inherited, Signal::KILL).unwrap();
        eventually("end of the zombie", || test_kill_process(inherited).err());
    }
}

#[test]
fn stop_of_the_agent_is_reported_without_false_advice() {
    let agent = Agent::start("a", &[]);
    let mut follower = start(&agent, "", &["follow"], "true");
    agent.process.signal(Signal::TERM);
    let said = follower.line("report", |line| line.contains("Retrying"));
    assert!(said.contains("stopping") && !said.contains("port") && !said.contains("write"), "{said}");
}
