//! Reproduces each problem in docs/troubleshooting.md, and checks that `tidings members` prints the text that the page
//! quotes.

use rustix::process::Signal;

use crate::agent::Agent;
use crate::support::{eventually, field};

const DOCUMENT: &str = include_str!("../../../../../docs/troubleshooting.md");

/// Waits for a line of `tidings members` with all `words` and `quoted`. The manual must quote each of `quoted`.
fn shows(agent: &Agent, words: &[&str], quoted: &[&str]) -> String {
    for quote in quoted {
        assert!(DOCUMENT.contains(&format!("`{quote}`")), "the document does not quote {quote:?}");
    }
    eventually(&format!("{words:?} {quoted:?}"), || {
        let members = agent.run(&["members"]).listed();
        // The list above the table also names members, and must not stand in for their rows.
        let mut lines = members.lines().filter(|line| line.starts_with("! ") == words.contains(&"! "));
        let found = lines.find(|line| words.iter().chain(quoted).all(|word| line.contains(word)));
        found.map(ToString::to_string)
    })
}

#[test]
#[ignore = "runs alone"]
fn dead_member_shows_refusal_or_silence_as_the_cause() {
    let one = Agent::start("one", &[]);
    let [killed, stopped] = ["killed", "stopped"].map(|name| Agent::joining(name, &one, &[]));
    let leaves = Agent::joining("leaves", &one, &[]);
    for name in ["killed", "stopped", "leaves"] {
        one.waits_until_listed(name, "live");
    }
    leaves.run(&["leave"]).done();
    shows(&one, &["leaves"], &["left", "said goodbye"]);
    drop(killed);
    stopped.process.signal(Signal::STOP);
    shows(&one, &["killed"], &["dead", "connection refused"]);
    shows(&one, &["stopped"], &["dead", "timed out"]);
}

#[test]
#[ignore = "runs alone"]
fn refused_port_is_reported_unless_detection_is_disabled() {
    for is_on in [true, false] {
        let one = Agent::start("one", &[&format!("--detection-refusals={is_on}")]);
        let killed = Agent::joining("killed", &one, &[]);
        one.waits_until_listed("killed", "live");
        drop(killed);
        let row = shows(&one, &["killed"], &["dead", "connection refused"]);
        assert_eq!(row.contains("no process"), is_on, "{row}");
    }
}

#[test]
fn stats_name_the_gossip_transport() {
    let cases: [(&[&str], &[&str]); 3] =
        [(&[], &["udp", "tcp"]), (&["--transport", "tcp"], &["tcp"]), (&["--dialect", "aiocluster"], &["tcp"])];
    for (flags, carriers) in cases {
        let one = Agent::start("one", flags);
        let mut answer =
            crate::support::http_client().get(format!("{}/v1/stats", one.api())).call().expect("an answer");
        let stats: serde_json::Value = serde_json::from_str(&answer.body_mut().read_to_string().unwrap()).unwrap();
        assert_eq!(stats["carriers"], serde_json::json!(carriers), "{flags:?}");
    }
}

#[test]
fn stalling_member_is_reported_as_short_of_cpu() {
    let one = Agent::start("one", &[]);
    let slow = Agent::joining("slow", &one, &[]);
    one.waits_until_listed("slow", "live");
    slow.process.stall();
    shows(&slow, &["! ", "(for "], &["this node is CPU-starved"]);
    shows(&one, &["slow", "(for "], &["live", "CPU-starved"]);
    let members = one.json(&["members", "--sort", "name"]);
    assert!(members["members"][1]["busy_for"].as_f64() > Some(0.0), "{members}");
}

#[test]
fn undiallable_member_stays_live_and_is_reported() {
    let (one, two) = (Agent::start("one", &[]), Agent::start("two", &[]));
    let nobody = "127.0.0.1:1";
    let seeds = ["--seed", field(&one.ready, "address"), "--seed", field(&two.ready, "address")];
    let _hidden = Agent::start("hidden", &[&seeds[..], &["--advertise", nobody]].concat());
    shows(&one, &["hidden"], &["live", "heard through others"]);
}

#[test]
fn unresponsive_seeds_are_reported_with_the_reason() {
    let nobody = "127.0.0.1:1";
    let lone = Agent::start("lone", &["--seed", nobody, "--seed", "no-such-host.invalid:7000"]);
    shows(&lone, &["! ", nobody, "no-such-host.invalid:7000"], &["no seed answers"]);
    let other = Agent::start("other", &["--cluster-id", "another"]);
    let stranger = Agent::joining("stranger", &other, &[]);
    shows(&stranger, &["! ", "another"], &["no seed answers"]);

    let one = Agent::start("one", &[]);
    let two = Agent::start("two", &["--seed", field(&one.ready, "address"), "--seed", nobody]);
    two.waits_until_listed("one", "live");
    shows(&two, &["! ", nobody], &["a seed has never answered"]);
}

#[test]
fn name_conflict_is_reported_by_both_sides_and_observers() {
    let one = Agent::start("one", &["--set", "role=web"]);
    let third = Agent::joining("third", &one, &[]);
    third.waits_until_listed("one", "live");
    let other = Agent::joining("one", &third, &[]);
    let [here, there] = [&one, &other].map(|agent| field(&agent.ready, "address"));
    shows(&one, &["! ", there], &["another process runs under this node's name"]);
    shows(&other, &["! ", here], &["another process runs under this node's name"]);
    shows(&third, &["! ", here, there], &["two processes run under the name"]);

    // Both processes keep running with their own state.
    assert_eq!(one.run(&["get", "role"]).done(), "web\n");
    assert_eq!(one.run(&["set", "after", "1"]).code, Some(0));
    assert_eq!(one.run(&["get", "one", "after"]).done(), "1\n");
    let members = one.json(&["members", "--sort", "name"])["members"].as_array().unwrap().clone();
    let shown: Vec<_> = members.iter().map(|member| (&member["name"], &member["address"])).collect();
    assert_eq!(shown.len(), 2, "{shown:?}");
    assert_eq!((shown[0].0.as_str(), shown[0].1.as_str()), (Some("one"), Some(here)));
}

#[test]
fn agent_reports_isolation_and_differing_settings() {
    let one = Agent::start("one", &[]);
    let [two, three] = ["two", "three"].map(|name| Agent::joining(name, &one, &[]));
    one.waits_until_listed("two", "live");
    one.waits_until_listed("three", "live");
    drop((two, three));
    shows(&one, &["! "], &["this node reaches"]);

    let brief = ["--failure-detector-dead-node-grace-period", "10m"];
    let other = Agent::start("other", &[&["--seed", field(&one.ready, "address")], &brief[..]].concat());
    other.waits_until_listed("one", "live");
    shows(&other, &["! ", "10m to 1h"], &["the members' settings differ"]);
    shows(&one, &["! ", "(10m at other)"], &["the members' settings differ"]);
}
