//! Tests of `hold_s`, and of the groups behind other routes.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::stream::Stream;
use super::{Agent, specification};
use crate::support::eventually;

const TARGETS: &str = "/v1/prometheus/web?hold_s=3600";

/// Starts an agent that publishes `web`, and waits until `consumer` has that key.
pub(crate) fn backend(name: &str, consumer: &Agent) -> Agent {
    let agent = Agent::joining(name, consumer, &["--set", &format!("web={name}:80")]);
    consumer.waits_for_member(name, |member| member["state"] == "live" && member["keys"] == 1);
    agent
}

/// Stops an agent, and waits until `consumer` knows.
pub(crate) fn stop(mut agent: Agent, consumer: &Agent) {
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    consumer.waits_for(crate::support::field(&agent.ready, "name"), "left");
}

fn target(name: &str, is_held: bool) -> Value {
    let labels = json!({"__meta_tidings_name": name, "__meta_tidings_held": is_held.to_string()});
    json!({"targets": [format!("{name}:80")], "labels": labels})
}

fn waits_for_targets(consumer: &Agent, expected: &[Value]) {
    eventually(&format!("{expected:?}"), || (consumer.get(TARGETS) == json!(expected)).then_some(()));
}

#[test]
fn targets_are_held_and_reported_until_a_new_name_joins() {
    let consumer = Agent::start("consumer", &[]);
    let [a, b] = ["a", "b"].map(|name| backend(name, &consumer));
    assert_eq!(consumer.get(TARGETS), json!([target("a", false), target("b", false)]));

    stop(a, &consumer);
    waits_for_targets(&consumer, &[target("b", false)]);
    stop(b, &consumer);
    waits_for_targets(&consumer, &[target("a", true), target("b", true)]);
    assert_eq!(consumer.get("/v1/prometheus/web"), json!([]));
    assert_eq!(consumer.metric("tidings_members_held"), 2.0);
    assert!(consumer.notice("members-held").unwrap().ends_with(": a, b"));

    consumer.call("POST", "/v1/nodes/a/forget", b"");
    waits_for_targets(&consumer, &[target("b", true)]);

    let _c = backend("c", &consumer);
    waits_for_targets(&consumer, &[target("c", false)]);
    assert_eq!((consumer.metric("tidings_members_held"), consumer.notice("members-held")), (0.0, None));
}

#[test]
fn first_request_during_a_hold_gets_the_held_members() {
    let consumer = Agent::start("consumer", &[]);
    drop(["a", "b"].map(|name| backend(name, &consumer)));
    consumer.waits_for("a", "dead");
    consumer.waits_for("b", "dead");

    assert_eq!(consumer.get(TARGETS), json!([target("a", true), target("b", true)]));
    let first = || consumer.get("/v1/members?having=web&having=!draining&show=web&hold_s=60")["members"][0].take();
    let a = first();
    assert_eq!(json!([a["state"], a["held"], a["values"]]), json!(["dead", true, {"web": "a:80"}]));
    eventually("a later time", || (first()["since"].as_f64() > a["since"].as_f64()).then_some(()));
}

#[test]
fn draining_the_last_backend_starts_no_hold() {
    let consumer = Agent::start("consumer", &[]);
    let [a, b] = ["a", "b"].map(|name| backend(name, &consumer));
    b.set("mode", "on");
    consumer.waits_for_member("b", |b| b["keys"] == 2);
    let targets = || consumer.get(&format!("{TARGETS}&having=mode!=off"));
    assert_eq!(targets().as_array().unwrap().len(), 2);

    stop(a, &consumer);
    b.set("mode", "off");
    eventually("an empty list", || (targets() == json!([])).then_some(()));
}

#[test]
fn group_stream_reports_only_its_own_keys() {
    let mut agent = Agent::start("a", &["--set", "web=a:80"]);
    let mut stream = Stream::open(&agent, "?hold_s=60&having=web&show=zone", "");
    specification::is_event("group-changed", &stream.frame().unwrap().data);

    assert_eq!(agent.call("DELETE", "/v1/keys/web", b"").status, 200);
    let mut events = std::iter::from_fn(|| stream.frame()).filter_map(|frame| frame.event);
    assert_eq!(events.next().unwrap(), "group-changed");

    agent.set("load", "1");
    agent.process.signal(Signal::TERM);
    agent.process.wait();
    assert_eq!(events.next(), None);
}

#[test]
fn bad_holds_are_refused() {
    let agent = Agent::start("a", &[]);
    for path in ["/v1/members", "/v1/prometheus/web", "/v1/events"] {
        let get = |query: &str| agent.call("GET", &format!("{path}?{query}"), b"");
        for seconds in ["", "1h", "-1", "nan", "inf", "31536001"] {
            get(&format!("hold_s={seconds}")).is_problem(400, "bad-query", "as in ?hold_s=3600");
        }
        get("hold_s=1&state=live").is_problem(400, "bad-query", "state cannot be combined with hold_s");
    }
}

#[test]
fn cached_owners_and_key_counts_follow_each_write() {
    let consumer = Agent::start("consumer", &[]);
    let a = backend("a", &consumer);
    let counts = || ["tidings_key_values", "tidings_tombstones"].map(|name| consumer.metric(name));
    assert_eq!(counts(), [1.0, 0.0]);

    let mut events = Stream::open(&consumer, "?key_prefix=weight", "");
    for (weight, owners) in [("1", 1), ("0", 0), ("2", 1)] {
        a.set("weight", weight);
        events.waits_for("key-changed", |data| data["value"] == weight);
        assert_eq!(consumer.get("/v1/owners/k?having=web&weight=weight")["owners"].as_array().unwrap().len(), owners);
        assert_eq!(counts(), [2.0, 0.0]);
    }

    a.call("DELETE", "/v1/keys/weight", b"");
    events.waits_for("key-deleted", |_| true);
    assert_eq!(counts(), [1.0, 1.0]);
}
