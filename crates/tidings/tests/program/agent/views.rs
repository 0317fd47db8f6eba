//! Tests of `GET /v1/views`, which compares the agents' views of the members.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use serde_json::{Value, json};

use super::Agent;
use crate::support::{eventually, field};

const ANNOUNCE: [&str; 1] = ["--http-announce"];

/// Polls `/v1/views` until the response satisfies `wanted`.
fn views(agent: &Agent, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    eventually(what, || Some(agent.get("/v1/views")).filter(&wanted))
}

/// Starts a fake agent API that handles every request with `answer`. It runs until the test process exits.
fn api(answer: impl Fn(&mut TcpStream) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut head = BufReader::new(stream.try_clone().unwrap());
            let mut line = String::new();
            while head.read_line(&mut line).is_ok_and(|read| read > 2) {
                line.clear();
            }
            answer(&mut stream);
        }
    });
    address
}

fn json_answer(stream: &mut TcpStream, body: &Value) {
    let body = body.to_string();
    let _ = write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
}

#[test]
fn agents_compare_views_without_sending_their_token() {
    let start = |name: &str, token: &str, more: &[&str]| {
        let mut agent = Agent::start_with(name, &[&ANNOUNCE, more].concat(), &[("TIDINGS_HTTP_TOKEN", token)]);
        agent.token = Some(token.to_owned());
        agent
    };
    let one = start("one", "the-token-of-all-agents", &[]);
    let seed = ["--seed", field(&one.ready, "address")];
    let _two = start("two", "the-token-of-all-agents", &seed);
    let _other = start("other", "a-token-of-its-own-alone", &seed);
    let silent = Agent::joining("silent", &one, &[]);
    let found = views(&one, "answers of both", |views| {
        views["announced"] == 2 && views["sides"] == json!([["one", "two"]]) && views["asked"][0]["problem"].is_string()
    });
    assert_eq!(found["asked"][0]["name"], "other");
    assert!(found["asked"][0]["problem"].as_str().unwrap().contains("a different token"), "{found}");
    assert_eq!((&found["differences"], &found["left_out"]), (&json!([]), &json!(0)));

    // A fake API receives only a proof, never the token, and the proof grants no access to this agent.
    let (shown, seen) = std::sync::mpsc::channel();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    silent.set("agent.http", &listener.local_addr().unwrap().port().to_string());
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            for line in BufReader::new(stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
                let _ = shown.send(line);
            }
        }
    });
    let proof = eventually("request to the fake API", || {
        one.get("/v1/views");
        seen.try_iter().find_map(|line| line.to_lowercase().strip_prefix("authorization: ").map(str::to_owned))
    });
    assert!(proof.starts_with("tidings-proof ") && !proof.contains("the-token"), "{proof}");
    let mut thief = one;
    thief.token = None;
    for path in ["/v1/members", "/v1/liveness"] {
        thief.call_with("GET", path, b"", &[("authorization", &proof)]).is_problem(401, "missing-token", "token");
    }
}

#[test]
fn agent_with_a_different_view_forms_another_side() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    one.waits_for("two", "live");
    let member = |name: &str, state: &str| json!({"name": name, "state": state, "since": 100.0});
    let seen = json!({"self": "two", "members": [member("one", "dead"), member("two", "live"), member("x", "live")]});
    two.set("agent.http", &api(move |stream| json_answer(stream, &seen)).port().to_string());
    // Recent state changes are ignored, so the differences appear only after a while.
    let found = views(&one, "two sides", |views| views["differences"].as_array().is_some_and(|rows| rows.len() == 2));
    assert_eq!(found["sides"], json!([["one"], ["two"]]));
    let expected = json!([
        {"members": ["one"], "count": 1, "states": ["live", "dead"]},
        {"members": ["x"], "count": 1, "states": ["unknown", "live"]},
    ]);
    assert_eq!(found["differences"], expected);
}

#[test]
#[ignore = "runs alone"]
fn non_agent_endpoint_is_reported_without_delaying_comparison() {
    let other = json!({"self": "three", "members": []});
    let apis = [
        (1, "connection refused"),
        (api(move |stream| json_answer(stream, &other)).port(), "a different agent answered"),
        (api(|stream| json_answer(stream, &json!({"a": 1}))).port(), "not from an agent"),
        // An endless response.
        (
            api(|stream| {
                let _ = write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n");
                while stream.write_all(&[b' '; 65_536]).is_ok() {}
            })
            .port(),
            "is incomplete",
        ),
        (
            api(|stream| drop(write!(stream, "HTTP/1.1 302 Found\r\nlocation: http://127.0.0.1:1/\r\n\r\n"))).port(),
            "302",
        ),
        (api(|_| thread::sleep(std::time::Duration::from_secs(600))).port(), "no answer within"),
    ];
    let one = Agent::start("one", &[]);
    let others = ["a", "b", "c", "d", "e", "f"].map(|name| Agent::joining(name, &one, &[]));
    for (other, (port, _)) in others.iter().zip(&apis) {
        other.set("agent.http", &port.to_string());
    }
    views(&one, "six problems", |views| {
        let mut asked = views["asked"].as_array().unwrap().clone();
        asked.sort_by_key(|asked| asked["name"].to_string());
        let problems: Vec<&str> = asked.iter().filter_map(|asked| asked["problem"].as_str()).collect();
        problems.len() == apis.len() && problems.iter().zip(&apis).all(|(told, (_, problem))| told.contains(problem))
    });
    one.get("/healthz");
}

#[test]
fn view_comparison_skips_apis_outside_the_dial_allowlist() {
    let one = Agent::start("one", &[]);
    let address = field(&one.ready, "address").to_owned();
    let two = Agent::joining("two", &one, &["--dial-allowed", &address]);
    two.waits_for("one", "live");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    one.set("agent.http", &listener.local_addr().unwrap().port().to_string());
    views(&two, "the reason", |views| {
        views["asked"][0]["problem"].as_str().is_some_and(|it| it.contains("dial_allowed excludes"))
    });
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err(), "the excluded API was dialled");
}

#[test]
fn announced_api_is_a_port_and_never_another_host() {
    let one = Agent::start("one", &[]);
    let two = Agent::joining("two", &one, &[]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();

    for value in [format!("localhost:{port}"), format!("http://localhost:{port}"), format!("{port}@localhost")] {
        two.set("agent.http", &value);
        eventually("the value", || {
            (one.call("GET", "/v1/nodes/two/keys/agent.http", b"").json["value"] == value).then_some(())
        });
        assert_eq!(one.get("/v1/views")["announced"], 0, "{value}");
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());

    drop(listener);
    let port = api(|stream| json_answer(stream, &json!({}))).port();
    two.set("agent.http", &port.to_string());
    views(&one, "a call of the member's own host", |views| views["asked"][0]["api"] == format!("127.0.0.1:{port}"));
}
