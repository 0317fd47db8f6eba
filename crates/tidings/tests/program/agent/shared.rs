//! Tests of `--shared`: the routes, the stream and readiness.

mod lost;
mod restarts;
mod stored;

use std::net::TcpListener;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::stream::Stream;
use super::{Agent, head, specification};
use crate::support::{eventually, field, run};

impl Agent {
    /// Starts an agent with shared keys, and waits until they are open.
    pub(crate) fn sharing(name: &str, more: &[&str]) -> Agent {
        Agent::start(name, &[&["--shared"], more].concat()).opened()
    }

    pub(super) fn opened(self) -> Agent {
        eventually("readiness", || (self.call("GET", "/readyz", b"").status == 200).then_some(()));
        self
    }

    /// Sets a shared key, and returns the stamp. `key` may end in a query.
    #[track_caller]
    pub(crate) fn share(&self, key: &str, value: &str) -> u64 {
        let answer = self.call("PUT", &format!("/v1/shared/{key}"), value.as_bytes());
        assert_eq!((answer.status, &answer.json["value"]), (200, &json!(value)), "{}", answer.json);
        answer.json["stamp"].as_u64().unwrap()
    }

    #[track_caller]
    pub(crate) fn unshare(&self, key: &str) {
        let answer = self.call("DELETE", &format!("/v1/shared/{key}"), b"");
        assert_eq!(answer.status, 200, "{}", answer.json);
    }

    /// Returns the shared keys with their values.
    pub(super) fn shared(&self) -> Value {
        let keys = self.get("/v1/shared");
        keys.as_object().unwrap().iter().map(|(key, held)| (key.clone(), held["value"].clone())).collect()
    }
}

/// Returns the next event of a stream of shared keys as `[kind, key, value]`, or null at the stream's end.
fn next(stream: &mut Stream) -> Value {
    while let Some(frame) = stream.frame() {
        let Some(kind) = frame.event else { continue };
        let schema = match &*kind {
            "shared-set" => "SharedSetEvent",
            "shared-deleted" => "SharedDeletedEvent",
            _ => "SharedListedEvent",
        };
        specification::is_a(schema, &frame.data);
        return json!([kind, frame.data["key"], frame.data["value"]]);
    }
    Value::Null
}

#[test]
fn confirmed_write_outlives_its_writer_and_another_agent_deletes_it() {
    let one = Agent::sharing("one", &[]);
    let writer = Agent::sharing("writer", &["--seed", field(&one.ready, "address")]);
    let stamp = writer.share("flags/new%20cart/?copies=1&timeout_s=60", "grün");
    writer.share("flags?copies=1&timeout_s=60", "");
    writer.process.signal(Signal::KILL);

    let held = json!({"value": "grün", "stamp": stamp});
    assert_eq!(one.get("/v1/shared/flags/new%20cart/"), held);
    assert_eq!(one.get("/v1/shared?prefix=flags%2F"), json!({"flags/new cart/": held}));
    one.call("GET", "/v1/shared/flags/new%20cart", b"").is_problem(404, "unknown-shared-key", "new cart");

    let newcomer = Agent::sharing("newcomer", &["--seed", field(&one.ready, "address")]);
    assert_eq!(newcomer.shared(), json!({"flags": "", "flags/new cart/": "grün"}));
    // A client whose answer was lost repeats its request.
    newcomer.unshare("flags?copies=1&timeout_s=60");
    newcomer.unshare("flags?copies=1&timeout_s=60");
    one.call("GET", "/v1/shared/flags", b"").is_problem(404, "unknown-shared-key", "flags");

    assert_eq!(one.get("/v1/members?common=3")["common_keys"], json!([]), "the map's own keys make no columns");
    assert_eq!((one.metric("tidings_shared_values"), one.metric("tidings_shared_deletions")), (1.0, 1.0));
    assert_eq!(one.metric(r#"tidings_shared_usage_ratio{limit="max_values"}"#), 1.0 / 4096.0);
    assert_eq!(newcomer.metric(r#"tidings_shared_writes_total{outcome="accepted"}"#), 2.0);
}

#[test]
fn member_without_shared_keys_has_no_routes_and_is_no_copy() {
    let one = Agent::sharing("one", &[]);
    let plain = Agent::joining("plain", &one, &[]);
    one.waits_for("plain", "live");

    let answer = one.call("PUT", "/v1/shared/k?copies=1&timeout_s=0.5", b"v");
    answer.is_problem(504, "copies-unconfirmed", "the write stands");
    assert_eq!(one.shared(), json!({"k": "v"}));

    for path in ["/v1/shared", "/v1/shared/k", "/v1/shared-events"] {
        plain.call("GET", path, b"").is_problem(404, "unknown-path", "unknown path");
    }
    assert!(!plain.get("/metrics").as_str().unwrap().contains("tidings_shared_"));
    plain.set("cluster.shared/mine", "an ordinary key");
}

/// A caller would take a key that has not arrived yet for a deleted one.
#[test]
fn agent_is_not_ready_and_serves_no_shared_key_until_its_map_is_open() {
    let seed = Agent::sharing("seed", &[]);
    seed.share("k", "v");
    seed.process.signal(Signal::STOP);
    let late = Agent::joining("late", &seed, &["--shared", "--set", "service=up"]);

    let requests = ["GET /v1/shared", "GET /v1/shared/k", "PUT /v1/shared/k", "DELETE /v1/shared/k"];
    for request in requests.into_iter().chain(["GET /v1/shared-events"]) {
        let (method, path) = request.split_once(' ').unwrap();
        let answer = late.call(method, path, b"");
        answer.is_problem(503, "not-ready", "not open yet");
        assert_eq!(answer.retry_after.as_deref(), Some("1"));
    }
    assert_eq!((late.call("GET", "/readyz", b"").status, late.metric("tidings_shared_open")), (503, 0.0));
    assert_eq!((late.get("/healthz"), &late.get("/v1/keys/service")["value"]), (json!("ok"), &json!("up")));

    seed.process.signal(Signal::CONT);
    assert_eq!(late.opened().shared(), json!({"k": "v"}));
}

#[test]
#[ignore = "runs alone"]
fn readiness_waits_for_a_participant_that_cannot_be_dialled() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = Agent::start("seed", &[]);
    let advertised = silent.local_addr().unwrap().to_string();
    let _holder = Agent::sharing("holder", &["--seed", field(&seed.ready, "address"), "--advertise", &advertised]);
    eventually("the holder's marker", || {
        let marker = seed.call("GET", "/v1/nodes/holder/keys/cluster.shared", b"");
        (marker.status == 200).then_some(())
    });

    let late = Agent::joining("late", &seed, &["--shared"]);
    eventually("sync", || (late.get("/v1/members")["synced"] == true).then_some(()));
    late.call("GET", "/readyz", b"").is_problem(503, "not-ready", "still fetching");
}

#[test]
fn bad_request_names_its_field_or_limit_and_changes_nothing() {
    let agent = Agent::sharing("one", &[]);
    assert_eq!(agent.share("position?stamp=7", "seven"), 7);
    agent.share("position?stamp=7", "seven");

    let long_key = format!("PUT {}", "k".repeat(513));
    let cases: [(&str, &[u8], u16, &str, &str); 12] = [
        ("PUT ", b"v", 400, "bad-key", "empty"),
        ("GET ", b"", 400, "bad-key", "empty"),
        (&long_key, b"v", 400, "key-too-long", "max_key_bytes"),
        ("PUT k", b"\xff", 400, "bad-value", "UTF-8"),
        ("PUT k", &[b'x'; 16_385], 413, "value-too-large", "max_value_bytes"),
        ("PUT k", &[b'x'; 65_508], 413, "value-too-large", "max_value_bytes"),
        ("PUT k?copies=7", b"v", 400, "bad-copies", "1 to 6"),
        ("PUT k?ttl_s=5", b"v", 400, "bad-query", "ttl_s"),
        ("PUT k?stamp=-1", b"v", 400, "bad-stamp", "whole number"),
        ("PUT k?stamp=4503599627370496", b"v", 400, "bad-stamp", "max_stamp"),
        ("PUT position?stamp=6", b"six", 409, "stale-stamp", "the stamp 7"),
        ("DELETE position?stamp=8", b"", 400, "bad-stamp", "leave stamp out"),
    ];
    for (request, body, status, code, words) in cases {
        let (method, key) = request.split_once(' ').unwrap();
        agent.call(method, &format!("/v1/shared/{key}"), body).is_problem(status, code, words);
    }
    for method in ["PUT", "DELETE"] {
        agent.call(method, "/v1/keys/cluster.shared", b"").is_problem(400, "reserved-key", "/v1/shared");
    }
    assert_eq!(agent.shared(), json!({"position": "seven"}));

    let large = "x".repeat(16_384);
    for number in 0..63 {
        agent.share(&number.to_string(), &large);
    }
    agent.call("PUT", "/v1/shared/more", large.as_bytes()).is_problem(409, "state-too-large", "max_total_bytes");
    agent.unshare("0");
    agent.share("more", &large);
}

#[test]
fn stream_lists_the_values_then_follows_changes_until_the_agent_stops() {
    let agent = Agent::sharing("one", &["--http-max-streams", "1"]);
    for key in ["a/1", "a/gone", "b"] {
        agent.share(key, "old");
    }
    agent.unshare("a/gone");

    let mut stream = Stream::open_at(&agent, "/v1/shared-events?prefix=a%2F", "");
    assert_eq!(next(&mut stream), json!(["shared-set", "a/1", "old"]));
    assert_eq!(next(&mut stream), json!(["shared-listed", null, null]));
    agent.call("GET", "/v1/shared-events", b"").is_problem(503, "too-many-streams", "close one");

    agent.share("b", "new");
    agent.share("a/2", "two\n\nlines");
    assert_eq!(next(&mut stream), json!(["shared-set", "a/2", "two\n\nlines"]));
    agent.unshare("a/1");
    assert_eq!(next(&mut stream), json!(["shared-deleted", "a/1", null]));

    agent.process.signal(Signal::TERM);
    assert_eq!(next(&mut stream), Value::Null);
}

#[test]
fn shared_keys_need_a_token_and_the_read_token_only_reads() {
    const FULL: &str = "the-token-that-can-write";
    const READ: &str = "the-token-that-only-reads";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, READ).unwrap();
    let flags = ["--shared", "--http-read-token-file", file.path().to_str().unwrap()];
    let mut agent = Agent::start_with("one", &flags, &[("TIDINGS_HTTP_TOKEN", FULL)]).opened();

    for path in ["/v1/shared", "/v1/shared/k", "/v1/shared-events"] {
        agent.call("GET", path, b"").is_problem(401, "missing-token", "token");
    }
    agent.token = Some(FULL.into());
    agent.share("k", "v");

    agent.token = Some(READ.into());
    for method in ["PUT", "DELETE"] {
        agent.call(method, "/v1/shared/k", b"").is_problem(403, "read-only", "can only read");
    }
    assert_eq!(agent.shared(), json!({"k": "v"}));
    let mut stream = agent.send(&format!("GET /v1/shared-events HTTP/1.0\r\nauthorization: Bearer {READ}\r\n\r\n"));
    assert_eq!(head(&mut stream).0, 200);
}

#[test]
fn shared_keys_in_the_aiocluster_dialect_are_a_usage_error() {
    let (code, _, err) =
        run(&["agent", "--name", "a", "--listen", "127.0.0.1:0", "--shared", "--dialect", "aiocluster"]);
    assert!(code == Some(2) && err.contains("--shared") && err.contains("dialect"), "{code:?} {err}");
}
