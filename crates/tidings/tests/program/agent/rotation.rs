//! Tests of replacing the API's tokens while the agent runs.

use std::fs;
use std::io::BufRead;

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{Agent, head};
use crate::support::eventually;

const OLD: [&str; 2] = ["the-old-full-token", "the-old-read-token"];
const NEW: [&str; 2] = ["the-new-full-token", "the-new-read-token"];

fn start() -> (Agent, [NamedTempFile; 2]) {
    let files = OLD.map(|_| NamedTempFile::new().unwrap());
    write(&files, OLD);
    let [full, read] = files.each_ref().map(|file| file.path().to_str().unwrap());
    (Agent::start("one", &["--http-token-file", full, "--http-read-token-file", read]), files)
}

fn write(files: &[NamedTempFile; 2], tokens: [&str; 2]) {
    files.iter().zip(tokens).for_each(|(file, token)| fs::write(file, token).unwrap());
}

/// Returns the status of a write, which is 403 for a token that can only read.
fn drain(agent: &Agent, token: &str) -> u16 {
    agent.call_with("PUT", "/v1/keys/mode", b"maintenance", &[("authorization", &format!("Bearer {token}"))]).status
}

fn reload(agent: &Agent, token: &str) -> Value {
    agent.call_with("POST", "/v1/reload?settings=true", b"", &[("authorization", &format!("Bearer {token}"))]).json
}

#[test]
fn new_tokens_work_at_once_and_old_ones_until_a_reload() {
    let (agent, files) = start();
    assert_eq!(drain(&agent, NEW[0]), 401);

    write(&files, NEW);
    assert_eq!([NEW, OLD].map(|tokens| tokens.map(|token| drain(&agent, token))), [[200, 403]; 2]);

    let applied = ["http.token_file", "http.read_token_file"];
    assert_eq!(reload(&agent, NEW[0]), json!({"applied": applied, "needs_restart": [], "warnings": []}));
    assert_eq!([NEW, OLD].map(|tokens| tokens.map(|token| drain(&agent, token))), [[200, 403], [401, 401]]);
}

#[test]
fn unusable_token_file_changes_nothing() {
    let (agent, files) = start();
    write(&files, [OLD[1], OLD[1]]);
    assert_eq!([NEW[0], OLD[0], OLD[1]].map(|token| drain(&agent, token)), [401, 200, 403]);

    write(&files, [NEW[0], ""]);
    assert_eq!(reload(&agent, NEW[0])["code"], "not-reloaded");
    drop(files);
    assert_eq!([NEW[1], NEW[0], OLD[0], OLD[1]].map(|token| drain(&agent, token)), [401, 200, 200, 403]);
}

#[test]
fn reload_ends_only_the_streams_of_the_old_token() {
    let (agent, files) = start();
    let [mut kept, mut revoked] = OLD.map(|token| {
        let mut stream = agent.send(&format!("GET /v1/events HTTP/1.0\r\nauthorization: Bearer {token}\r\n\r\n"));
        assert_eq!(head(&mut stream).0, 200);
        stream.lines().map(Result::unwrap)
    });

    write(&files, [OLD[0], NEW[1]]);
    reload(&agent, OLD[0]);
    drain(&agent, OLD[0]);
    eventually("the write's event", || kept.next().unwrap().find("maintenance"));
    assert_eq!(revoked.find(|line| line.contains("maintenance")), None);
}

#[test]
fn read_token_never_becomes_the_full_token() {
    let (agent, files) = start();
    for read_token in [OLD[0], NEW[1]] {
        write(&files, [OLD[1], read_token]);
        assert_eq!([NEW[0], OLD[0], OLD[1]].map(|token| drain(&agent, token)), [401, 200, 403]);
        assert_eq!(reload(&agent, OLD[0])["code"], "not-reloaded");
        assert_eq!(OLD.map(|token| drain(&agent, token)), [200, 403]);
    }
}

#[test]
fn wrong_token_gets_no_caller_with_a_new_one_refused() {
    let (agent, files) = start();
    assert_eq!(drain(&agent, "a-token-that-is-wrong"), 401);

    write(&files, NEW);
    let request = format!("GET /v1/keys HTTP/1.0\r\nauthorization: Bearer {}\r\n\r\n", NEW[0]);
    let callers = [(); 20].map(|()| agent.send(&request));
    assert_eq!(callers.map(|mut caller| head(&mut caller).0), [200; 20]);
}

#[test]
fn full_token_that_becomes_the_read_token_keeps_events_and_loses_messages() {
    let (agent, files) = start();
    let [mut events, messages] = ["events", "messages"].map(|path| {
        let mut stream = agent.send(&format!("GET /v1/{path} HTTP/1.0\r\nauthorization: Bearer {}\r\n\r\n", OLD[0]));
        assert_eq!(head(&mut stream).0, 200);
        stream.lines().map(Result::unwrap)
    });

    write(&files, [NEW[0], OLD[0]]);
    reload(&agent, NEW[0]);
    let full = format!("Bearer {}", NEW[0]);
    assert!(agent.call_with("POST", "/v1/nodes/one/send", b"secret", &[("authorization", &full)]).status < 300);
    messages.for_each(|line| assert!(!line.contains("secret"), "{line}"));

    drain(&agent, NEW[0]);
    eventually("the write's event", || events.next().unwrap().find("maintenance"));
}

#[test]
fn new_token_that_everybody_can_read_is_not_accepted() {
    let (agent, files) = start();
    fs::set_permissions(&files[0], std::os::unix::fs::PermissionsExt::from_mode(0o644)).unwrap();
    write(&files, NEW);
    assert_eq!([NEW[0], OLD[0], NEW[1]].map(|token| drain(&agent, token)), [401, 200, 403]);
    agent.process.logs("chmod 640");
}
