//! Tests how `tidings watch` handles broken connections.

use serde_json::{Value, json};

use super::fake::{Fake, Then, answer, events};
use super::tidings::tidings;
use crate::agent::Agent;
use crate::support::Running;

/// Starts `tidings watch --json` with the extra arguments `more`.
pub(crate) fn start_watch(api: &str, more: &[&str]) -> Running {
    Running::start(&[&["watch", "--json", "--api", api], more].concat())
}

pub(crate) fn next_event(watch: &mut Running) -> Value {
    serde_json::from_str(&watch.next_line()).unwrap()
}

pub(crate) fn event_if_any(watch: &Running) -> Option<Value> {
    watch.line_if_any().map(|line| serde_json::from_str(&line).unwrap())
}

fn event(id: &str, name: &str) -> String {
    format!("id: {id}\nevent: member-live\ndata: {{\"name\":\"{name}\",\"at_ms\":1}}\n\n")
}

fn asks_for(request: &str, path: &str, last_id: &str) {
    assert!(request.starts_with(&format!("GET {path} HTTP/1.1\r\n")), "{request}");
    assert!(request.contains(&format!("\r\nlast-event-id: {last_id}\r\n")), "{last_id}: {request}");
}

#[test]
fn watch_reconnects_and_resumes_after_a_lost_connection() {
    let problem = r#"{"status":503,"code":"too-many-streams","detail":"later"}"#;
    let fake = Fake::start(vec![
        // Only the starting id arrives, so the client resumes from that id.
        (events("id: 7-41\n: hello\n\n"), Then::Close),
        // The second event is truncated, so the client resumes after the first.
        (events(&format!("{}id: 7-43\nevent: member-live\ndata: {{\"na", event("7-42", "two"))), Then::Close),
        (answer("503 Service Unavailable", "application/problem+json", problem), Then::Close),
        (events(&format!("id: 7-50\n\n{}", event("7-51", "three"))), Then::Close),
        (events("id: 8-9\nevent: lagged\ndata: {\"missed\":null,\"sequence\":9}\n\n"), Then::Hold),
    ]);
    let mut watch = start_watch(&fake.url(), &["--member", "a b", "--key-prefix", "x/"]);
    let path = "/v1/events?member=a%20b&key_prefix=x%2F";
    assert_eq!(next_event(&mut watch), json!({"event": "member-live", "id": "7-42", "name": "two", "at_ms": 1}));
    assert_eq!(next_event(&mut watch), json!({"event": "member-live", "id": "7-51", "name": "three", "at_ms": 1}));
    assert_eq!(next_event(&mut watch), json!({"event": "lagged", "id": "8-9", "missed": null, "sequence": 9}));
    let err = watch.log();

    for last_id in ["", "7-41", "7-42", "7-42", "7-51"] {
        asks_for(&fake.request(), path, last_id);
    }
    assert_eq!(err.matches("Retrying").count(), 3, "{err}");
    assert_eq!(err.matches("answers again").count(), 3, "{err}");
}

#[test]
fn watch_exits_on_errors_that_retrying_cannot_fix() {
    let problem = |status: u16| format!(r#"{{"status":{status},"code":"a-code","detail":"why"}}"#);
    let refused =
        |status: u16| (answer(&format!("{status} X"), "application/problem+json", &problem(status)), Then::Close);

    // On the first connection, even a temporary error is fatal.
    let fake = Fake::start(vec![refused(503)]);
    tidings(&["watch", "--api", &fake.url()]).failed(1, &["503 a-code", "why"]);

    let fake = Fake::start(vec![(events(""), Then::Close), refused(401)]);
    tidings(&["watch", "--api", &fake.url()]).failed(1, &["401 a-code", "--token-file"]);

    for bad in ["data: [1]\n\n", "event: member-live\ndata: {\"at_ms\":1}\n\n"] {
        let fake = Fake::start(vec![(events(bad), Then::Hold)]);
        tidings(&["watch", "--api", &fake.url()]).failed(4, &["not a tidings agent"]);
    }
    let fake = Fake::start(vec![(answer("200 OK", "text/html", ""), Then::Close)]);
    tidings(&["watch", "--api", &fake.url()]).failed(4, &["did not send an event stream"]);
}

#[test]
fn watch_since_prints_past_events_and_then_new_ones() {
    let one = Agent::start("one", &[]);
    one.run(&["set", "earlier", "1"]).done();

    let mut watch = start_watch(&one.api(), &["--since", "15m"]);
    assert_eq!(next_event(&mut watch)["key"], "earlier");
    one.run(&["set", "later", "2"]).done();
    assert_eq!(next_event(&mut watch)["key"], "later");

    tidings(&["watch", "--api", &one.api(), "--since", "15"]).failed(2, &["--since", "unit"]);
    for seconds in ["-1", "NaN", "1e999", "15m"] {
        let refused = one.call("GET", &format!("/v1/events?since_s={seconds}"), b"");
        refused.is_problem(400, "bad-query", "write a number of seconds");
    }
}
