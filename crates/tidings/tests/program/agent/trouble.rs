//! Tests that an operator is told of a host's trouble, and of the way out.

use std::fs;
use std::io::Seek;

use rustix::process::Signal;

use super::Agent;
use crate::support::tidings::{command, tidings};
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

#[test]
fn drain_of_a_host_names_what_other_members_serve_there() {
    let one = Agent::start("one", &["--set", "service.orders=10.0.0.1:80"]);
    let other = Agent::joining("other", &one, &[]);
    other.set("service.mail", "10.0.0.1:25");
    other.set("service.orders", "10.0.0.2:80");
    eventually("both services", || (one.get("/v1/services")["services"][1]["serving"] == 2).then_some(()));

    assert!(!one.run(&["drain", "orders"]).err.contains("still gets requests"));
    one.run(&["drain"]).failed(1, &["10.0.0.1:25 still gets requests as mail at other"]);
    one.run(&["undrain"]);
    let ended = one.run(&["drain", "--force"]);
    assert_eq!((ended.code, &*ended.out), (Some(0), "drained the host one\n"));
    assert!(ended.err.contains("10.0.0.1:25 still gets requests as mail at other"), "{ended:?}");
    assert!(!ended.err.contains("10.0.0.2"), "{ended:?}");
}

#[test]
fn drain_takes_an_instance_as_the_tables_spell_it() {
    let one =
        Agent::start("one", &["--set", "agent.instance.orders/w1=127.0.0.1:81", "--set", "service.a/b=127.0.0.1:82"]);
    for undrain in [&["undrain", "orders/w1"][..], &["undrain", "orders/w1", "--wait", "30s"]] {
        assert_eq!(one.run(&["drain", "orders/w1", "--force"]).out, "drained orders/w1 at one\n");
        assert_eq!(one.run(undrain).done(), "undrained orders/w1 at one\n");
    }

    assert_eq!(one.run(&["drain", "a/b", "--force"]).out, "drained the service a/b at one\n");
    one.run(&["drain", "orders/w2"]).failed(1, &["choose among: w1"]);
    one.run(&["drain", "orders/", "--force"]).failed(1, &["the instance's id"]);
    one.run(&["undrain", "orders", "--wait", "1s"]).failed(2, &["orders/ID"]);
}

#[test]
fn history_takes_dates_and_short_timestamps() {
    let one = Agent::start("one", &[]);
    for since in ["2026-03-01", "2026-03-01 08:00", "2026-03-01T08:00:00+0100"] {
        assert_eq!(one.run(&["history", "--since", since]).code, Some(0), "{since}");
    }
}

#[test]
fn held_instance_has_a_reason() {
    let one = Agent::start("one", &[]);
    let web = Agent::joining("web", &one, &["--set", "service.orders=127.0.0.1:80"]);
    let shows = |word| eventually(word, || Some(one.run(&["services", "orders"]).out).filter(|out| out.contains(word)));
    shows("1 of 1");

    drop(web);
    let table = shows(" held ");
    assert!(table.contains("its member is dead"), "{table}");
}

#[test]
fn huge_settings_and_token_files_are_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for (bytes, words) in [((16 << 20) + 1, "limit of 16 MiB"), (16 << 20, "NUL characters")] {
        file.as_file().set_len(bytes).unwrap();
        tidings(&["agent", "--print-config", "--config", path]).failed(2, &[path, &words.replace("16 MiB", "128 KiB")]);
        tidings(&[
            "agent",
            "--name",
            "one",
            "--listen",
            "127.0.0.1:0",
            "--http",
            "127.0.0.1:0",
            "--http-token-file",
            path,
        ])
        .failed(2, &[path, words]);
        tidings(&["members", "--api", &crate::support::own_address(), "--token-file", path]).failed(2, &[path, words]);
    }
}

#[test]
fn endless_settings_file_is_refused() {
    tidings(&["agent", "--print-config", "--config", "/dev/zero"]).failed(2, &["/dev/zero", "limit of 128 KiB"]);
}

/// The Kubernetes manifest allows 256 MiB.
#[test]
#[cfg(target_os = "linux")]
fn no_settings_file_takes_more_memory_than_the_manifest_allows() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("agent.toml");
    fs::write(&file, "").unwrap();
    let agent = Agent::start("one", &["--config", file.to_str().unwrap()]);

    let (long_table, deep_key) = (format!(".{}", "t".repeat(100_000)), ".a".repeat(70));
    for (table, key, bytes) in
        [("", ".a.b", 1 << 20), ("", ".a.b", 128 << 10), ("", &deep_key, 128 << 10), (&long_table, "", 128 << 10)]
    {
        let mut text = format!("[key_values{table}]\n");
        for line in (0..).map(|number| format!("{number:x}{key}=1\n")) {
            if text.len() + line.len() > bytes {
                break;
            }
            text += &line;
        }
        fs::write(&file, text).unwrap();
        agent.run(&["reload", "--settings", "--timeout", "1m"]);

        let status = fs::read_to_string(format!("/proc/{}/status", agent.process.child().id())).unwrap();
        let peak: usize = status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap().parse().unwrap();
        assert!(peak < 256 << 10, "{} MiB for {bytes} bytes of {key:?}", peak >> 10);
    }
    agent.get("/v1/state");
}

#[test]
fn huge_value_is_refused_without_being_read() {
    let one = Agent::start("one", &[]);
    let mut file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "€".repeat(100_000)).unwrap();

    let input = file.as_file().try_clone().unwrap();
    let output = command(&["set", "k", "-", "--api", &one.api()]).stdin(input).output().unwrap();
    assert!(file.stream_position().unwrap() < 100_000);
    assert!(output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains("65507"), "{output:?}");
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
