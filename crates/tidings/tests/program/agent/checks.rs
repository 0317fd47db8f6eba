//! Tests of the setting `checks`.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::{fs, thread};

use super::Agent;
use crate::support::{eventually, run};

/// A service whose every answer the test gives.
struct Service(TcpListener);

impl Service {
    fn new() -> Service {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Service(listener)
    }

    fn check(&self, more: &str) -> String {
        let url = format!("http://{}/health?deep", self.0.local_addr().unwrap());
        format!("{{ service.orders = {{ value = 'here', http = '{url}', interval = '20ms', {more} }} }}")
    }

    /// Waits for the next probe. By then, the agent has acted on the previous one.
    fn probe(&self) -> TcpStream {
        let (stream, _) = eventually("probe", || self.0.accept().ok());
        stream.set_nonblocking(false).unwrap();
        let head: Vec<_> =
            BufReader::new(&stream).lines().map(Result::unwrap).take_while(|it| !it.is_empty()).collect();
        assert_eq!(head[0], "GET /health?deep HTTP/1.1");
        stream
    }
}

fn answer(mut probe: TcpStream, status: u16) {
    write!(probe, "HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n").unwrap();
}

fn is_published(agent: &Agent) -> bool {
    agent.get("/v1/keys")["service.orders"]["value"] == "here"
}

#[test]
fn key_is_withdrawn_after_two_failures_and_returns_after_one_success() {
    let service = Service::new();
    let agent = thread::scope(|scope| {
        scope.spawn(|| answer(service.probe(), 200));
        Agent::start("one", &["--checks", &service.check("timeout = '1m'")])
    });
    assert!(is_published(&agent), "the first check precedes the start");
    let mut probe = service.probe();
    for (status, expected) in [(500, true), (204, true), (500, true), (302, false), (500, false), (200, true)] {
        answer(probe, status);
        probe = service.probe();
        assert_eq!(is_published(&agent), expected, "{status}");
        assert_eq!(agent.metric("tidings_checks_failing") == 0.0, expected);
    }
    assert_eq!(agent.get("/v1/keys/service.orders")["version"], 6, "an unchanged result is no write");
    for method in ["PUT", "DELETE"] {
        agent.call(method, "/v1/keys/service.orders", b"").is_problem(409, "checked-key", "settings");
        agent.call(method, "/v1/keys/agent.failing.service.orders", b"").is_problem(409, "checked-key", "settings");
    }
    agent.set("mode", "maintenance");
}

#[test]
fn hung_service_is_never_published_and_other_members_show_why() {
    let service = Service::new();
    let one = Agent::start("one", &["--checks", &service.check("timeout = '200ms', failures = 1000")]);
    assert!(!is_published(&one));
    assert_eq!(one.metric(r#"tidings_check_failing{key="service.orders",reason="no answer within 200ms"}"#), 1.0);
    let two = Agent::joining("two", &one, &[]);
    eventually("reason at the other agent", || {
        run(&["members", "--api", &two.http()]).1.find("check service.orders fails: no answer within 200ms")
    });
}

#[test]
fn tcp_check_from_a_printed_file_follows_the_port() {
    let service = Service::new();
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    let address = service.0.local_addr().unwrap();
    fs::write(path, format!("[checks.\"service.orders\"]\nvalue = 'here'\ntcp = '{address}'\n")).unwrap();
    fs::write(path, run(&["agent", "--config", path, "--print-config"]).1).unwrap();
    let agent = Agent::start("one", &["--config", path]);
    assert!(is_published(&agent));
    drop(service);
    agent.waits_for_member("one", |one| one["why"] == "check service.orders fails: connection refused");
    assert!(!is_published(&agent));
}

#[test]
fn invalid_check_is_refused_with_field_and_way_out() {
    for (check, words) in [
        ("k = 1", "write a table for each key"),
        ("k = { tcp = 'h:1' }", "value is missing"),
        ("k = { value = 'v' }", "either http"),
        ("k = { value = 'v', tcp = 'h:1', http = 'http://h' }", "either http"),
        ("k = { value = 'v', tcp = 'h' }", "tcp is \"h\""),
        ("k = { value = 'v', http = 'h:80/x' }", "write a URL"),
        ("k = { value = 'v', http = 'http://h:99999/' }", "http is"),
        ("k = { value = 'v', http = 'https://h' }", "do not speak TLS"),
        ("k = { value = 'v', tcp = 'h:1', interval = '0s' }", "interval is \"0s\": allowed: 10ms to 1h"),
        ("k = { value = 'v', tcp = 'h:1', failures = 0 }", "failures is 0: allowed: 1 to"),
        ("k = { value = 'v', script = 'true' }", "script is unknown"),
        ("role = { value = 'v', tcp = 'h:1' }", "also in checks"),
        ("'tidings.k' = { value = 'v', tcp = 'h:1' }", "reserved"),
    ] {
        let (code, _, err) = run(&["agent", "--print-config", "--set", "role=a", "--checks", &format!("{{{check}}}")]);
        assert!(code == Some(2) && err.contains(words), "{check}: {code:?} {err}");
    }
}
