//! Tests of `tidings follow`.

use std::time::Duration;
use std::{fs, thread};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::tidings::tidings;
use crate::agent::Agent;
use crate::agent::holding::{backend, stop};
use crate::support::{Running, eventually, field};

/// Prints each list on one line, without the gossip addresses.
const PRINT: &str = "echo \"[$(cut -f 1,3- | tr '\\t\\n' ' ;')]\"";
/// Long enough for a run that should not happen.
const QUIET: Duration = Duration::from_secs(1);

fn follow(agent: &Agent, flags: &[&str], script: &str) -> Running {
    Running::start(&[&["follow", "--api", &agent.http()], flags, &["--", "sh", "-c", script]].concat())
}

#[test]
#[ignore = "runs alone"]
fn follow_runs_at_start_and_on_list_changes_only() {
    let a = Agent::start("a", &["--set", "web=1"]);
    let mut follower = follow(&a, &["web", "mode!=off"], PRINT);
    assert_eq!(follower.next_line(), "[a 1;]");
    let b = Agent::joining("b", &a, &[]);
    a.set("mode", "on");
    thread::sleep(QUIET);
    b.set("web", "2");
    assert_eq!(follower.next_line(), "[a 1;b 2;]");
    a.set("mode", "off");
    assert_eq!(follower.next_line(), "[b 2;]");
    b.process.signal(Signal::TERM);
    assert_eq!(follower.next_line(), "[]");
}

#[test]
fn member_text_cannot_inject_lines_or_fields() {
    let value = "x\ny\tz \\\0\u{2028}%;$'";
    let agent = Agent::start("a b", &["--set", "empty=", "--set", "dash=-"]);
    agent.set("odd", value);
    let address = field(&agent.ready, "address");
    let line = follow(&agent, &["--show", "odd,empty,absent,dash"], "cat").next_line();
    assert_eq!(line, format!("a%20b\t{address}\tx%0Ay%09z%20%5C%00%E2%80%A8%25%3B%24%27\t-\t-\t%2D"));
    let document: Value = serde_json::from_str(&follow(&agent, &["odd", "--json"], "cat").next_line()).unwrap();
    assert_eq!(document, json!({"members": [{"name": "a b", "address": address, "values": {"odd": value}}]}));
}

#[test]
#[ignore = "runs alone"]
fn follow_reruns_once_after_changes_and_finishes_on_sigterm() {
    let folder = tempfile::tempdir().unwrap();
    let gate = folder.path().join("gate");
    let wait = format!("for _ in $(seq 600); do rm '{}' 2>/dev/null && break; sleep 0.1; done", gate.display());
    let agent = Agent::start("a", &["--set", "n=0"]);
    let mut follower = follow(&agent, &["n"], &format!("{PRINT}; {wait}; echo done"));
    assert_eq!(follower.next_line(), "[a 0;]");
    for number in 1..=9 {
        agent.set("n", &number.to_string());
    }
    thread::sleep(QUIET);
    fs::write(&gate, "").unwrap();
    assert_eq!([follower.next_line(), follower.next_line()], ["done", "[a 9;]"]);
    follower.signal(Signal::TERM);
    thread::sleep(QUIET);
    fs::write(&gate, "").unwrap();
    let (status, rest) = follower.wait();
    assert!(status.success() && rest == ["done"], "{status} {rest:?}");
}

#[test]
#[ignore = "runs alone"]
fn follow_merges_changes_in_quick_succession() {
    let agent = Agent::start("a", &["--set", "n=0"]);
    let mut follower = follow(&agent, &["n", "--settle", "3s"], PRINT);
    assert_eq!(follower.next_line(), "[a 0;]");
    agent.set("n", "1");
    thread::sleep(QUIET / 2);
    agent.set("n", "2");
    assert_eq!(follower.next_line(), "[a 2;]");
}

#[test]
#[ignore = "runs alone"]
fn failed_or_hung_command_runs_again() {
    let agent = Agent::start("a", &[]);
    for (end, reason) in [("exit 7", "exit status: 7"), ("sleep 5; echo late", "--kill-after")] {
        let mut follower = follow(&agent, &["--kill-after", "1s"], &format!("echo run; ({end}); exit"));
        assert_eq!([follower.next_line(), follower.next_line()], ["run"; 2]);
        follower.signal(Signal::TERM);
        assert!(follower.wait().1.iter().all(|line| line == "run"), "the command's children are killed too");
        assert!(follower.log().contains(reason));
    }
}

#[test]
fn missing_program_is_reported_at_the_start() {
    let agent = Agent::start("a", &[]);
    tidings(&["listen", "--api", &agent.http(), "--", "./absent"]).failed(2, &["cannot run \"./absent\""]);
    tidings(&["follow", "--api", &agent.http(), "--", "echo a"]).failed(2, &["cannot run \"echo a\"", "sh -c"]);
}

#[test]
#[ignore = "runs alone"]
fn restart_of_the_agent_shows_no_incomplete_list() {
    let seed = Agent::start("seed", &["--set", "web=1"]);
    let mut agent = Agent::joining("a", &seed, &["--set", "web=0"]);
    let mut follower = follow(&agent, &["web"], PRINT);
    assert_eq!(follower.next_line(), "[a 0;seed 1;]");
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    seed.set("web", "2");
    seed.process.signal(Signal::STOP);
    let _agent = Agent::joining("a", &seed, &["--set", "web=0", "--http", &agent.http()]);
    thread::sleep(2 * QUIET);
    seed.process.signal(Signal::CONT);
    assert_eq!(follower.next_line(), "[a 0;seed 2;]");
}

#[test]
fn follow_holds_the_same_list_after_its_own_restart() {
    let consumer = Agent::start("consumer", &[]);
    let [a, b] = ["a", "b"].map(|name| backend(name, &consumer));
    let flags = ["web", "mode!=a&b", "!draining", "--hold", "1h"];
    let mut follower = follow(&consumer, &flags, PRINT);
    assert_eq!(follower.next_line(), "[a a:80;b b:80;]");

    stop(a, &consumer);
    assert_eq!(follower.next_line(), "[b b:80;]");
    stop(b, &consumer);
    assert_eq!(follower.next_line(), "[a a:80;b b:80;]");

    drop(follower);
    let mut follower = follow(&consumer, &flags, PRINT);
    assert_eq!(follower.next_line(), "[a a:80;b b:80;]");
    let first_run = follow(&consumer, &["web", "--hold", "2h", "--json"], "cat").next_line();
    assert_eq!(first_run.matches(r#""held":true"#).count(), 2, "{first_run}");

    let c = backend("c", &consumer);
    assert_eq!(follower.next_line(), "[c c:80;]");
    c.set("mode", "a&b");
    assert_eq!(follower.next_line(), "[]");
}

#[test]
#[ignore = "runs alone"]
fn follow_applies_a_hold_although_its_agent_stops_before_the_list_has_settled() {
    let consumer = Agent::start("consumer", &[]);
    let [a, b] = ["a", "b"].map(|name| backend(name, &consumer));
    stop(a, &consumer);
    let mut follower = follow(&consumer, &["web", "--hold", "1h", "--settle", "15s"], PRINT);
    assert_eq!(follower.next_line(), "[b b:80;]");

    stop(b, &consumer);
    eventually("the hold", || (consumer.metric("tidings_members_held") == 2.0).then_some(()));
    thread::sleep(QUIET);
    drop(consumer);
    assert_eq!(follower.next_line(), "[a a:80;b b:80;]");
}

#[test]
fn follow_notices_that_a_hold_has_run_out() {
    let consumer = Agent::start("consumer", &[]);
    let a = backend("a", &consumer);
    let mut follower = follow(&consumer, &["web", "--hold", "2s"], PRINT);
    assert_eq!(follower.next_line(), "[a a:80;]");

    let stopped = std::time::Instant::now();
    a.process.signal(Signal::TERM);
    assert_eq!(follower.next_line(), "[]");
    assert!(stopped.elapsed() >= Duration::from_secs(2));
}

#[test]
#[ignore = "runs alone"]
fn agent_that_restarts_without_its_members_gives_no_empty_list() {
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().to_str().unwrap();
    let mut consumer = Agent::start("consumer", &["--data-dir", data_dir]);
    let neighbour = Agent::joining("neighbour", &consumer, &[]);
    consumer.waits_for("neighbour", "live");
    let backends = ["a", "b"].map(|name| backend(name, &consumer));
    let mut follower = follow(&consumer, &["web", "--hold", "1h"], PRINT);
    assert_eq!(follower.next_line(), "[a a:80;b b:80;]");

    consumer.process.signal(Signal::TERM);
    consumer.process.wait();
    for (agent, name) in backends.iter().zip(["a", "b"]) {
        neighbour.waits_for(name, "live");
        agent.process.signal(Signal::STOP);
    }
    neighbour.waits_for("a", "dead");
    neighbour.waits_for("b", "dead");

    let consumer = Agent::joining("consumer", &neighbour, &["--data-dir", data_dir, "--http", &consumer.http()]);
    let targets = |query: &str| consumer.call("GET", &format!("/v1/prometheus/web{query}"), b"");
    eventually("an empty plain list", || (targets("").json == json!([])).then_some(()));
    thread::sleep(4 * QUIET);
    targets("?hold_s=3600").is_problem(503, "not-ready", "keep the previous list");
    assert_eq!(targets("?hold_s=1").json, json!([]));
    assert_eq!(follower.line_if_any(), None);

    backends[0].process.signal(Signal::CONT);
    assert_eq!(follower.next_line(), "[a a:80;]");
}

#[test]
fn hold_is_refused_with_states_or_for_too_long() {
    let follow = |flags: &[&str]| {
        tidings(&[&["follow", "--api", &crate::support::own_address()], flags, &["--", "cat"]].concat())
    };

    follow(&["--hold", "1h", "--state", "live"]).failed(2, &["--hold", "--state"]);
    follow(&["--hold", "2years"]).failed(2, &["at most 365days"]);
}
