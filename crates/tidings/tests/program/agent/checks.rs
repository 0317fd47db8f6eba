//! Tests of the setting `checks`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::process::Signal;

use super::Agent;
use crate::support::{eventually, own_address, run};

/// A service whose every answer the test gives.
pub(super) struct Service(TcpListener);

impl Service {
    pub(super) fn new() -> Service {
        let listener = TcpListener::bind(own_address()).unwrap();
        listener.set_nonblocking(true).unwrap();
        Service(listener)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    pub(super) fn check(&self, more: &str) -> String {
        let url = format!("http://{}/health?deep", self.address());
        format!("{{ service.orders = {{ value = 'here', http = '{url}', interval = '20ms', {more} }} }}")
    }

    /// Waits for the next probe. By then, the agent has acted on the previous one.
    pub(super) fn probe(&self) -> TcpStream {
        let stream = self.accept();
        assert_eq!(request_head(&stream)[0], "GET /health?deep HTTP/1.1");
        stream
    }

    pub(super) fn accept(&self) -> TcpStream {
        let (stream, _) = eventually("probe", || self.0.accept().ok());
        stream.set_nonblocking(false).unwrap();
        stream
    }

    /// Starts an agent that checks this service, and lets its first probe pass.
    pub(super) fn agent(&self, more: &str) -> Agent {
        thread::scope(|scope| {
            scope.spawn(|| answer(self.probe(), 200));
            start_published(&["--checks", &self.check(more)])
        })
    }
}

/// Starts an agent, and asserts that it joins with the key unless it has waited a second for it.
fn start_published(flags: &[&str]) -> Agent {
    let began = Instant::now();
    let agent = Agent::start("one", flags);
    if began.elapsed() < Duration::from_secs(1) {
        assert_eq!(agent.get("/v1/keys/service.orders")["version"], 1);
    }
    waits_for_key(&agent, "service.orders", "here");
    agent
}

pub(super) fn waits_for_key(agent: &Agent, key: &str, value: &str) {
    eventually(&format!("{key}={value}"), || (agent.get("/v1/keys")[key]["value"] == value).then_some(()));
}

pub(super) fn request_head(stream: impl Read) -> Vec<String> {
    BufReader::new(stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect()
}

pub(super) fn answer(mut probe: TcpStream, status: u16) {
    probe.write_all(format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n").as_bytes()).unwrap();
}

pub(super) fn is_published(agent: &Agent) -> bool {
    agent.get("/v1/keys")["service.orders"]["value"] == "here"
}

#[test]
#[ignore = "runs alone"]
fn key_is_withdrawn_after_two_failures_and_returns_after_one_success() {
    let service = Service::new();
    let agent = service.agent("timeout = '1m'");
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
    waits_for_key(&one, "agent.failing.service.orders", "no answer within 200ms");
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
    let address = service.address();
    fs::write(path, format!("[checks.\"service.orders\"]\nvalue = 'here'\ntcp = '{address}'\n")).unwrap();
    fs::write(path, run(&["agent", "--config", path, "--print-config"]).1).unwrap();
    let agent = start_published(&["--config", path]);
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
        ("k = { value = 'v', http = 'https://h' }", "ca_file is missing"),
        ("k = { value = 'v', http = 'http://h', ca_file = 'f' }", "ca_file has no effect"),
        ("k = { value = 'v', tcp = 'h:1', headers = { a = 'b' } }", "headers has no effect"),
        (r#"k = { value = 'v', http = 'http://h', headers = { a = "b\r\nc: d" } }"#, "write one line"),
        ("k = { value = 'v', http = 'http://h', headers = { 'a:' = 'b' } }", "without blanks and colons"),
        ("k = { value_template = '{IP}:80', tcp = 'h:1' }", "write {ip}"),
        ("k = { value = 'v', value_template = '{ip}', tcp = 'h:1' }", "either value or"),
        ("k = { value = 'v', tcp = 'h:1', successes = 0 }", "successes is 0: allowed: 1 to"),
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

#[test]
fn withdrawn_key_returns_after_successes_in_a_row() {
    let service = Service::new();
    let agent = service.agent("timeout = '1m', failures = 1, successes = 2");
    let mut probe = service.probe();
    for (status, expected) in [(500, false), (200, false), (500, false), (200, false), (200, true)] {
        answer(probe, status);
        probe = service.probe();
        assert_eq!(is_published(&agent), expected, "{status}");
    }
}

#[test]
fn hung_service_delays_neither_the_start_nor_other_checks() {
    let [hung, healthy] = [Service::new(), Service::new()];
    let other = format!("{{ other = {{ value = 'v', tcp = '{}' }},", healthy.address());
    let agent = Agent::start("one", &["--checks", &hung.check("timeout = '1h'").replacen('{', &other, 1)]);
    waits_for_key(&agent, "other", "v");
    assert!(!is_published(&agent));
    assert!(agent.notice("check-impaired").unwrap().contains("service.orders"));
    assert_eq!(agent.metric(r#"tidings_checks_impaired{cause="start"}"#), 1.0);

    answer(hung.probe(), 200);
    waits_for_key(&agent, "service.orders", "here");
    assert_eq!(agent.notice("check-impaired"), None);
}

#[test]
fn failed_first_probe_is_repeated_before_the_agent_joins() {
    let service = Service::new();
    thread::scope(|scope| {
        scope.spawn(|| [503, 200].map(|status| answer(service.probe(), status)));
        start_published(&["--checks", &service.check("timeout = '1m'").replace("20ms", "1h")]);
    });
}

#[test]
#[ignore = "runs alone"]
fn checks_of_one_service_take_turns() {
    let service = Service::new();
    let check = |key| format!("{key} = {{ value = 'v', tcp = '{}', interval = '900ms' }}", service.address());
    let _agent = Agent::start("one", &["--checks", &format!("{{ {} }}", ["a", "b", "c"].map(check).join(", "))]);

    let mut arrivals = Vec::new();
    eventually("round of probes that are apart", || {
        service.accept();
        arrivals.push(Instant::now());
        arrivals.last_chunk::<4>()?.windows(2).all(|pair| pair[1] - pair[0] > Duration::from_millis(200)).then_some(())
    });
}

/// As when a virtual machine is frozen with its services.
#[test]
#[ignore = "runs alone"]
fn pause_of_the_agent_does_not_count_against_the_timeout() {
    let service = Service::new();
    let agent = service.agent("timeout = '3s', failures = 1");
    let mut probe = service.probe();

    agent.process.signal(Signal::STOP);
    thread::sleep(Duration::from_secs(3));
    agent.process.signal(Signal::CONT);
    thread::sleep(Duration::from_millis(100));
    let _ = probe.write_all(b"HTTP/1.1 200 OK\r\n\r\n");

    let _next = service.probe();
    assert!(is_published(&agent));
}

#[cfg(target_os = "linux")]
#[test]
fn agent_without_descriptors_keeps_its_keys_and_warns() {
    use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

    let service = Service::new();
    let port = service.address().port();
    let check = |key, host| format!("{key} = {{ value = 'v', tcp = '{host}:{port}', timeout = '1m', failures = 1 }}");
    let checks = format!("{{ {}, {} }}", check("by_ip", "127.0.0.1"), check("by_name", "localhost"));
    let agent = Agent::start("one", &["--checks", &checks]);
    waits_for_key(&agent, "by_ip", "v");
    waits_for_key(&agent, "by_name", "v");

    // This client keeps its connection, since the agent will be unable to accept one.
    let client = crate::support::http_client();
    let get = |path| client.get(format!("http://{}{path}", agent.http())).call().unwrap().body_mut().read_to_string();
    let keys = get("/v1/keys").unwrap();
    let pid = Some(Pid::from_child(agent.process.child()));
    let usual = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) }).unwrap();
    eventually("two impaired checks", || {
        assert_eq!(get("/v1/keys").unwrap(), keys);
        get("/metrics").unwrap().find(r#"tidings_checks_impaired{cause="resources"} 2"#)
    });
    assert!(get("/v1/members").unwrap().contains("raise the limit on open files"));

    prlimit(pid, Resource::Nofile, usual).unwrap();
    eventually("end of the notice", || agent.notice("check-impaired").is_none().then_some(()));
    assert_eq!(get("/v1/keys").unwrap(), keys);
}

#[test]
fn result_that_exceeds_a_limit_is_reported() {
    let service = Service::new();
    let agent = Agent::start("one", &["--limits-max-keys-per-node", "1", "--checks", &service.check("timeout = '1h'")]);
    agent.set("other", "v");
    answer(service.probe(), 200);
    eventually("notice", || agent.notice("check-impaired")?.find("cannot be published"));
    assert_eq!(agent.metric(r#"tidings_checks_impaired{cause="limits"}"#), 1.0);
}
