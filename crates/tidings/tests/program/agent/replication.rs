//! Writes that wait for their copies, and key-values that a limit keeps out.

use rustix::process::Signal;

use super::Agent;
use crate::support::{eventually, run};

#[test]
fn put_with_copies_answers_once_the_other_member_holds_the_value() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    let set = one.call("PUT", "/v1/keys/long?copies=1&timeout_s=30", &[b'v'; 5_000]);
    assert_eq!(set.status, 200, "{}", set.json);
    assert_eq!(two.get("/v1/nodes/one/keys/long"), set.json["long"]);
}

#[test]
fn put_with_unconfirmed_copies_answers_504_and_the_write_stands() {
    let alone = Agent::start("alone", &[]);
    let answer = alone.call("PUT", "/v1/keys/role?copies=6&timeout_s=0.1", b"web");
    answer.is_problem(504, "copies-unconfirmed", "the write stands");
    assert_eq!(alone.get("/v1/keys/role")["value"], "web");
}

#[test]
fn bad_count_or_timeout_is_refused_before_anything_is_written() {
    let agent = Agent::start("one", &[]);
    for count in ["0", "7", "-1", "1.5", "all", "", "99999999999999999999"] {
        agent.call("PUT", &format!("/v1/keys/role?copies={count}"), b"web").is_problem(400, "bad-copies", "1 to 6");
    }
    for seconds in ["0", "60.1", "-1", "NaN", "inf", "5s"] {
        let answer = agent.call("PUT", &format!("/v1/keys/role?copies=1&timeout_s={seconds}"), b"web");
        answer.is_problem(400, "bad-timeout", "0.001 to 60");
    }
    agent.call("PUT", "/v1/keys/role?timeout_s=1", b"web").is_problem(400, "bad-timeout", "add copies");
    assert_eq!(agent.call("GET", "/v1/keys/role", b"").status, 404);
}

#[test]
fn exceeded_state_limit_is_shown_and_logged_once() {
    const WARNING: &str = "exceed this node's limits.max_state_bytes";
    let mut small = Agent::start("small", &["--limits-max-state-bytes", "2000"]);
    let value = format!("long={}", "v".repeat(5_000));
    let owners = ["one", "two"].map(|name| Agent::joining(name, &small, &["--set", &value]));
    let notice = || {
        let members = small.get("/v1/members");
        members["warnings"].as_array()?.iter().find(|notice| notice["code"] == "key-values-over-limit").cloned()
    };
    // The log is up to a second behind.
    eventually("a lasting notice about both members", || {
        notice().filter(|notice| notice["text"].to_string().contains("1 more") && notice["since"].as_f64() > Some(2.0))
    });
    let (_, output, errors) = run(&["members", "--api", &small.http()]);
    assert!(format!("{output}{errors}").contains(WARNING), "{output}{errors}");

    for owner in &owners {
        owner.set("long", "short now");
    }
    eventually("the end of the notice", || notice().is_none().then_some(()));
    small.process.signal(Signal::TERM);
    small.process.wait();
    let log = small.process.log();
    assert_eq!(log.matches(WARNING).count(), 1, "{log}");
}
