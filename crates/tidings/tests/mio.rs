//! Runs the example `mio` of tidings-core among real agents: `cargo build --example mio && cargo test --test mio`.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

#[expect(dead_code, reason = "the other tests of the program use the rest")]
mod support;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;
use tidings_conformance::key::{KeyFile, OLD, STEPS};
use tidings_tokio::ClusterKeys;

use support::{Running, eventually, field, http_client};

struct Agent {
    process: Running,
    ready: String,
}

impl Agent {
    fn start(name: &str, keys: &KeyFile, more: &[&str]) -> Agent {
        let keys = keys.path().to_str().unwrap();
        let usual = ["agent", "--name", name, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--key-file", keys];
        let mut process = Running::start(&[&usual, more].concat());
        let ready = process.line("ready line", |line| line.contains("event=ready"));
        Agent { process, ready }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", field(&self.ready, "http"))
    }

    fn get(&self, path: &str) -> Value {
        serde_json::from_reader(http_client().get(self.url(path)).call().unwrap().into_body().into_reader()).unwrap()
    }

    fn set(&self, key: &str, value: &str) {
        assert_eq!(http_client().put(self.url(&format!("/v1/keys/{key}"))).send(value).unwrap().status(), 200);
    }

    fn wait_for_keys(&self, name: &str, keys: &[&str]) {
        let ids = keys.join("\n").parse::<ClusterKeys>().unwrap().ids();
        let path = format!("/v1/nodes/{name}/keys/cluster.key");
        eventually(&format!("keys {ids} of {name}"), || (self.get(&path)["value"] == ids).then_some(()));
    }
}

fn start_example(keys: &KeyFile, seed: &str) -> Running {
    let program = Path::new(env!("CARGO_BIN_EXE_tidings")).with_file_name("examples/mio");
    assert!(program.exists(), "run `cargo build --example mio` first");
    let mut command = Command::new(program);
    command.args(["--name", "mio", "--listen", "127.0.0.1:0", "--seed", seed, "--key-file"]).arg(keys.path());
    command.args(["--share", "by-mio=yes"]).stdout(Stdio::piped());
    Running::spawn(command)
}

#[test]
fn mio_example_joins_an_encrypted_cluster() {
    let keys = KeyFile::new(&[OLD]);
    let one = Agent::start("one", &keys, &["--shared"]);
    let seed = field(&one.ready, "address");
    let two = Agent::start("two", &keys, &["--seed", seed]);

    // It joins, and gets 8 MB.
    let mut missing: BTreeSet<String> = (0..160).map(|number| format!("large{number}")).collect();
    for key in &missing {
        one.set(key, &"x".repeat(50_000));
    }
    let mut example = start_example(&keys, seed);
    while !missing.is_empty() {
        let line = example.line("large value", |line| line.starts_with("one set \"large"));
        missing.remove(line.split('"').nth(1).unwrap());
    }

    // It writes and reads shared keys.
    eventually("the example's shared key", || (one.get("/v1/shared/by-mio")["value"] == "yes").then_some(()));
    http_client().put(one.url("/v1/shared/by-agent")).send("yes").unwrap();
    example.line("shared key", |line| line == "shared key by-agent is Some(\"yes\")");

    // It sees a kill. A node that the transfer has made busy would rightly wait longer.
    eventually("three members with enough processor time", || {
        let members = two.get("/v1/members")["members"].take();
        let idle =
            members.as_array()?.iter().filter(|member| member["state"] == "live" && member["busy_for"].is_null());
        (idle.count() == 3).then_some(())
    });
    // Once the membership has been still for a few rounds, each member keeps the connection whose end reveals a kill.
    std::thread::sleep(Duration::from_secs(5));
    let killed_at = Instant::now();
    two.process.signal(Signal::KILL);
    let death = example.line("death", |line| line.starts_with("two died"));
    let delay = killed_at.elapsed();
    eprintln!("after {delay:?}: {death}");
    assert!(delay < Duration::from_millis(2_500));

    // It follows a rotation, with datagrams and with connections.
    for step in &STEPS[3..] {
        keys.write(step);
        one.wait_for_keys("mio", step);
        one.process.signal(Signal::HUP);
        one.wait_for_keys("one", step);
    }
    one.set("rotated", &"x".repeat(50_000));
    example.line("value under the new key", |line| line.starts_with("one set \"rotated\""));

    // It leaves.
    example.signal(Signal::TERM);
    assert!(example.wait().0.success());
    eventually("the example's leave", || {
        let members = one.get("/v1/members")["members"].take();
        members.as_array()?.iter().find(|member| member["name"] == "mio" && member["state"] == "left").cloned()
    });
}
