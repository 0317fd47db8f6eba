//! Tests that an operator is told of a host's trouble, and of the way out.

use std::fs;

use rustix::process::Signal;

use super::Agent;
use crate::support::{eventually, run};

#[test]
fn failed_reload_shows_until_one_succeeds() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let agent = Agent::start("one", &["--config", file.path().to_str().unwrap()]);
    let reload = |text: &str| {
        fs::write(&file, text).unwrap();
        agent.call("POST", "/v1/reload?settings=true", b"").status
    };

    assert_eq!(reload("gossip_count = 0"), 409);
    agent.call("POST", "/v1/reload", b"");
    assert!(agent.notice("reload-failed").unwrap().contains("gossip_count is 0"));
    assert_eq!(agent.metric("tidings_reload_failed"), 1.0);

    assert_eq!(reload(""), 200);
    assert_eq!((agent.notice("reload-failed"), agent.metric("tidings_reload_failed")), (None, 0.0));
}

#[cfg(feature = "key")]
#[test]
fn failed_reload_by_signal_shows_too() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let key = run(&["keygen"]).1;
    fs::write(&file, &key).unwrap();
    let agent = Agent::start("one", &["--key-file", file.path().to_str().unwrap()]);

    for (text, failed) in [("", 1.0), (&key, 0.0)] {
        fs::write(&file, text).unwrap();
        agent.process.signal(Signal::HUP);
        eventually("the outcome", || (agent.metric("tidings_reload_failed") == failed).then_some(()));
    }
}

#[test]
fn skipped_settings_files_are_named_unless_they_are_leftovers() {
    let directory = tempfile::tempdir().unwrap();
    let (named, leftovers) =
        (["a.TOML", "b.conf", "c.toml.txt", "orders"], [".#d", "e.toml~", "f.toml.dpkg-old", "g.pem"]);
    named.iter().chain(&leftovers).for_each(|name| fs::write(directory.path().join(name), "no TOML").unwrap());

    let (code, _, err) = run(&["agent", "--print-config", "--config-dir", directory.path().to_str().unwrap()]);
    let is_named = |name| err.contains(&format!("/{name} is skipped"));
    assert_eq!((code, named.map(is_named), leftovers.map(is_named)), (Some(0), [true; 4], [false; 4]), "{err}");
}

#[test]
fn headers_of_a_check_have_a_limit() {
    for (length, expected) in [(32_767, 0), (32_768, 2)] {
        let headers = format!("{{ a = '{}', b = '{}' }}", "x".repeat(32_767), "x".repeat(length));
        let checks = format!("{{ k = {{ value = 'v', http = 'http://h', headers = {headers} }} }}");
        let (code, _, err) = run(&["agent", "--print-config", "--checks", &checks]);
        assert_eq!((code, err.contains("65537 bytes; allowed: up to 65536")), (Some(expected), expected == 2), "{err}");
    }
}

#[test]
fn members_marks_a_drained_host() {
    let agent = Agent::start("one", &["--set", "mode=maintenance"]);
    let (_, out, _) = run(&["members", "--api", &agent.http()]);
    assert!(out.lines().any(|line| line.starts_with("one ") && line.contains(" drained ")), "{out}");
}

#[cfg(feature = "data-dir")]
mod full_disk {
    use super::super::data_dir::{Directory, FULL};
    use super::*;

    fn start() -> (Agent, Agent, Directory) {
        let flags = ["--set", "service.orders=127.0.0.1:80"];
        let directory = Directory::new();
        drop(directory.agent(&flags));
        let full = directory.limited_agent(FULL, &flags);
        (Agent::joining("two", &full, &flags), full, directory)
    }

    #[test]
    fn shows_at_other_hosts() {
        let (other, _full, _directory) = start();
        let text = eventually("the notice", || other.notice("member-data-dir-failing"));
        assert_eq!(text, "data_dir cannot be written at one");
    }

    #[test]
    fn refused_drain_names_a_way_that_works() {
        let (other, full, _directory) = start();
        let serves = |count: u64| {
            let service = other.call("GET", "/v1/services/orders", b"").json;
            (service["serving"] == count && service["held"] == 0).then_some(())
        };
        eventually("both instances", || serves(2));

        full.call("PUT", "/v1/keys/mode", b"maintenance").is_problem(507, "not-stored", "stop its agent");
        full.process.signal(Signal::TERM);
        eventually("one instance", || serves(1));
    }
}
