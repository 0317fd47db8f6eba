//! Tests that `GET /v1/events` delivers events in order and reports every gap.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::Agent;
use super::stream::{Frame, Stream};
use crate::support::{cluster_id, eventually, field};

#[test]
fn member_lifecycle_events_arrive_in_order() {
    // The restart has to come before the verdict, however long a start takes.
    let one = Agent::start("one", &["--detection-suspicion-time", "5m"]);
    let mut events = Stream::open(&one, "?member=two", "");
    let greeting = events.frame().unwrap();
    assert!(greeting.comment.is_some() && greeting.event.is_none() && greeting.id.is_some(), "{greeting:?}");

    let mut two = Agent::joining("two", &one, &["--set", "k=1"]);
    let live = events.waits_for("member-live", |_| true);
    assert_eq!(live.data["address"], field(&two.ready, "address"));
    assert_eq!(live.data["generation_id"].to_string(), field(&two.ready, "generation_id"));
    one.waits_for_member("two", |two| two["keys"] == 1);
    two.set("k", "2");
    let changed = events.waits_for("key-changed", |data| data["value"] == "2");
    assert_eq!((&changed.data["key"], &changed.data["name"]), (&json!("k"), &json!("two")));
    assert_eq!(changed.data["generation_id"], live.data["generation_id"]);
    assert_eq!(changed.data["previous"], json!({"value": "1", "version": 1, "status": "set"}));
    two.call("DELETE", "/v1/keys/k", b"");
    let deleted = events.waits_for("key-deleted", |_| true);
    assert_eq!((&deleted.data["status"], &deleted.data["previous"]["value"]), (&json!("deleted"), &json!("2")));

    two.process.signal(Signal::KILL);
    two.process.wait();
    let again = Agent::joining("two", &one, &["--listen", field(&two.ready, "address")]);
    let restarted = events.waits_for("member-restarted", |_| true);
    assert_eq!(restarted.data["generation_id"].to_string(), field(&again.ready, "generation_id"));
    assert_eq!(restarted.data["previous_generation_id"].to_string(), field(&two.ready, "generation_id"));
    events.waits_for("member-live", |_| true);
    again.process.signal(Signal::TERM);
    events.waits_for("member-left", |_| true);
}

/// The old run's state exceeds a packet, with `role` written last. The new run has only `role`.
#[test]
#[ignore = "runs alone"]
fn old_run_emits_no_events_after_a_restart() {
    let one = Agent::start("one", &[]);
    let large = "x".repeat(2_000);
    let mut sets: Vec<String> = (0..120).map(|number| format!("k{number}={large}")).collect();
    sets.push("role=old".to_string());
    let sets: Vec<&str> = sets.iter().flat_map(|pair| ["--set", pair]).collect();
    let mut former = Agent::joining("b", &one, &sets);
    one.waits_for_member("b", |b| b["state"] == "live" && b["keys"] == 121);

    former.process.signal(Signal::KILL);
    former.process.wait();
    let [address, seed] = [&former, &one].map(|agent| field(&agent.ready, "address").to_string());
    let again = ["agent", "--name", "b", "--listen", &address, "--seed", &seed, "--set", "role=new"];
    let mut again = crate::support::Running::start(
        &[&again[..], &["--gossip-interval", "100ms", "--cluster-id", &cluster_id()]].concat(),
    );
    let joiners: Vec<Agent> = (0..8).map(|number| Agent::joining(&format!("late{number}"), &one, &[])).collect();
    let ready = again.line("agent", |line| line.starts_with("event=ready"));
    let generation: u64 = field(&ready, "generation_id").parse().unwrap();

    let streams: Vec<Stream> =
        joiners.iter().map(|joiner| Stream::open(joiner, "?key_prefix=role&after=0", "")).collect();
    for joiner in &joiners {
        // A node that has just joined may not know b yet.
        eventually("the new role", || {
            let keys = joiner.call("GET", "/v1/nodes/b/keys", b"");
            (keys.status == 200 && keys.json.get("role")?["value"] == "new").then_some(())
        });
    }
    // Wait ten rounds, so that any delayed updates arrive.
    let rounds = |joiner: &Agent| joiner.get("/v1/stats")["core"]["rounds"].as_u64().unwrap();
    let then: Vec<u64> = joiners.iter().map(rounds).collect();
    for (joiner, then) in joiners.iter().zip(then) {
        eventually("ten more rounds", || (rounds(joiner) > then + 10).then_some(()));
    }
    for (joiner, mut events) in joiners.iter().zip(streams) {
        joiner.set("role.end", "x");

        let (mut roles, mut is_restarted, mut is_lagged) = (Vec::new(), false, false);
        loop {
            let event = events.event().unwrap();
            is_restarted |= event.event.as_deref() == Some("member-restarted");
            is_lagged |= event.event.as_deref() == Some("lagged");
            if event.data["name"] == "b" && event.event.as_deref() == Some("key-changed") {
                let is_new = event.data["value"] == "new";
                assert_eq!(is_new, event.data["generation_id"] == generation, "{event:?}");
                assert!(is_new || !is_restarted, "an old value arrived after the restart: {event:?}");
                roles.push(is_new);
            }
            if event.data["key"] == "role.end" {
                break;
            }
        }
        // A joiner may learn of `b` before its event log starts. The stream then reports `lagged`.
        let is_told = roles.last() == Some(&true) || (roles.is_empty() && is_lagged);
        assert!(roles.is_sorted() && is_told, "{roles:?}");
    }
}

#[test]
fn dead_member_is_reported_and_later_forgotten() {
    let forgets_soon = ["--failure-detector-dead-node-grace-period", "2s"];
    let one = Agent::start("one", &forgets_soon);
    let mut events = Stream::open(&one, "", "");
    let two = Agent::joining("two", &one, &[]);
    events.waits_for("member-live", |data| data["name"] == "two");
    // After 60 heartbeats, the mean interval is short enough to detect a death within seconds.
    one.waits_for_member("two", |two| two["heartbeat"].as_u64() >= Some(60));
    drop(two);
    events.waits_for("member-dead", |data| data["name"] == "two");
    events.waits_for("member-forgotten", |data| data["name"] == "two");
}

#[test]
fn event_stream_resumes_where_another_ended() {
    let one = Agent::start("one", &[]);
    let state = one.get("/v1/state");
    let mut first = Stream::open(&one, &format!("?after={}", state["sequence"]), "");
    for number in 0..10 {
        one.set("k", &number.to_string());
    }
    let third = (0..3).map(|_| first.event().unwrap()).last().unwrap();
    assert_eq!(third.data["value"], "2");
    drop(first);

    // Resume by header (a browser keeps the old URL), by event id and by sequence number.
    let id = third.id.clone().unwrap();
    for (query, headers) in [
        ("?after=0".to_string(), format!("last-event-id: {id}\r\n")),
        (format!("?after={id}"), String::new()),
        (format!("?after={}", third.sequence()), String::new()),
    ] {
        let mut rest = Stream::open(&one, &query, &headers);
        let values: Vec<Value> = (3..10).map(|_| rest.event().unwrap().data["value"].clone()).collect();
        assert_eq!(values, (3..10).map(|number| json!(number.to_string())).collect::<Vec<_>>(), "{query} {headers}");
    }
    // Without a header or a parameter, the stream has only new events.
    let mut new = Stream::open(&one, "", "");
    new.frame().unwrap();
    one.set("k", "new");
    assert_eq!(new.event().unwrap().data["value"], "new");
}

#[test]
#[ignore = "runs alone"]
fn state_and_stream_fit_together_without_a_gap() {
    let one = Agent::start("one", &[]);
    let enough = Arc::new(AtomicBool::new(false));
    let writer = std::thread::spawn({
        let (http, enough) = (one.http(), Arc::clone(&enough));
        move || {
            let client = crate::support::http_client();
            for number in (0..).take_while(|_| !enough.load(Ordering::Relaxed)) {
                let answer = client.put(format!("http://{http}/v1/keys/k")).send(number.to_string()).unwrap();
                assert_eq!(answer.status(), 200);
            }
        }
    });
    for _ in 0..100 {
        let state = one.get("/v1/state");
        let held = state["members"][0]["keys"]["k"]["version"].as_u64().unwrap_or(0);
        let mut events = Stream::open(&one, &format!("?after={}", state["sequence"]), "");
        let event = events.event().unwrap();
        assert_eq!(event.event.as_deref(), Some("key-changed"), "{state} {event:?}");
        assert_eq!(event.data["version"].as_u64(), Some(held + 1), "{state} {event:?}");
    }
    enough.store(true, Ordering::Relaxed);
    writer.join().unwrap();
}

#[test]
fn event_filters_drop_events_while_ids_advance() {
    let one = Agent::start("one", &[]);
    let mut events = Stream::open(&one, "?key_prefix=a%2F&member=one", "");
    events.frame().unwrap();
    for key in ["b", "a/1", "b/a/", "a/2", "a"] {
        one.set(key, "x");
    }
    let keys = [events.event().unwrap(), events.event().unwrap()];
    assert_eq!(keys.each_ref().map(|event| &event.data["key"]), [&json!("a/1"), &json!("a/2")]);
    assert_eq!(keys[1].sequence(), keys[0].sequence() + 2);
    let mut other = Stream::open(&one, "?member=two&after=0", "");
    assert_eq!(other.frame().unwrap().event, None);
    one.set("a/3", "x");
    assert_eq!(events.event().unwrap().data["key"], "a/3");
}

/// Sets the key `k` the given number of times, with pipelined requests.
fn set_without_waiting(agent: &Agent, times: usize) {
    let mut requests = String::new();
    for number in 1..=times {
        let (value, last) = (number.to_string(), if number == times { "connection: close\r\n" } else { "" });
        let length = value.len();
        requests += "PUT /v1/keys/k HTTP/1.1\r\nhost: localhost\r\n";
        requests += &format!("{last}content-length: {length}\r\n\r\n{value}");
    }
    let mut answers = String::new();
    let stream = TcpStream::connect(agent.http()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| (&stream).write_all(requests.as_bytes()).unwrap());
        (&stream).read_to_string(&mut answers).unwrap();
    });
    assert_eq!(answers.matches("HTTP/1.1 200 OK").count(), times);
}

#[test]
#[ignore = "runs alone"]
fn dropped_events_are_reported_as_lagged() {
    let one = Agent::start("one", &[]);
    let generation = field(&one.ready, "generation_id").to_string();
    let mut begin = Stream::open(&one, "", "");
    let before = begin.frame().unwrap();
    drop(begin);
    // Write more events than the log's 4,096.
    set_without_waiting(&one, 4_100);
    let state = one.get("/v1/state");
    let last = state["sequence"].as_u64().unwrap();
    // The log trails the node, so wait until it has the last event.
    let mut newest = Stream::open(&one, &format!("?after={}", last - 1), "");
    newest.frame().unwrap();
    assert_eq!(newest.event().unwrap().sequence(), last);

    let mut late = Stream::open(&one, &format!("?after={}", before.sequence()), "");
    late.frame().unwrap();
    let lagged = late.event().unwrap();
    assert_eq!(lagged.event.as_deref(), Some("lagged"));
    let sequence = lagged.data["sequence"].as_u64().unwrap();
    assert_eq!(lagged.data["missed"].as_u64(), Some(sequence - before.sequence()));
    assert_eq!((lagged.sequence(), sequence), (last - 4_096, last - 4_096));
    let next = late.event().unwrap();
    assert_eq!((next.sequence(), next.event.as_deref()), (sequence + 1, Some("key-changed")));

    // An id from another run, or from the future, yields `lagged` without a count.
    let foreign = ["1-5".to_string(), format!("{generation}-{}", last + 1_000), (last + 1_000).to_string()];
    for (id, last) in foreign.into_iter().zip(last..) {
        let mut stream = Stream::open(&one, &format!("?after={id}"), "");
        let Frame { event, data, .. } = stream.frame().unwrap();
        assert_eq!(
            (event.as_deref(), &data["missed"], &data["sequence"]),
            (Some("lagged"), &Value::Null, &json!(last))
        );
        one.set("k", &id);
        assert_eq!(stream.event().unwrap().data["value"], id);
    }
    let metrics = one.get("/metrics");
    let line = format!("tidings_events_lost_total {}\n", sequence - before.sequence());
    assert!(metrics.as_str().unwrap().contains(&line), "{metrics}");
}

/// The web page requests the last fifty events, even if the log has fewer.
#[test]
fn events_predating_the_log_do_not_count_as_lost() {
    let one = Agent::start("one", &["--set", "k=v"]);
    let mut events = Stream::open(&one, "?after=0", "");
    assert_eq!(events.event().unwrap().event.as_deref(), Some("lagged"));
    let metrics = one.get("/metrics");
    assert!(metrics.as_str().unwrap().contains("tidings_events_lost_total 0\n"), "{metrics}");
}

#[test]
fn event_streams_flush_and_end_at_agent_shutdown() {
    let mut one = Agent::start("one", &[]);
    let mut events = Stream::open(&one, "", "");
    events.frame().unwrap();
    one.set("last", "word");
    one.process.signal(Signal::TERM);
    assert_eq!(events.event().unwrap().data["value"], "word");
    while events.frame().is_some() {}
    let (status, _) = one.process.wait();
    assert!(status.success(), "{}", one.process.log());
}
