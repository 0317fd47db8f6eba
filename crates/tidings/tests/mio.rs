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
use tidings_conformance::key::{KeyFile, OLD, STEPS};
use tidings_harness::Release;
use tidings_tokio::{Cluster, ClusterKeys};

use support::agent::Agent;
use support::{DEADLINE, Running, eventually, field, own_address};

const CLUSTER_ID: &str = "with-mio";

/// Starts an agent with the example's timing, which is the default.
fn start_agent(name: &str, keys: &KeyFile, more: &[&str]) -> Agent {
    let flags = ["--cluster-id", CLUSTER_ID, "--gossip-interval", "1s", "--key-file", keys.path().to_str().unwrap()];
    Agent::start(name, &[&flags, more].concat())
}

fn wait_for_value(agent: &Agent, path: &str, value: &str) {
    eventually(&format!("{value} at {path}"), || (agent.call("GET", path, b"").json["value"] == value).then_some(()));
}

fn wait_for_keys(agent: &Agent, name: &str, keys: &[&str]) {
    let ids = keys.join("\n").parse::<ClusterKeys>().unwrap().ids();
    wait_for_value(agent, &format!("/v1/nodes/{name}/keys/cluster.key"), &ids);
}

fn start_example(keys: &KeyFile, seed: &str) -> Running {
    let program = Path::new(env!("CARGO_BIN_EXE_tidings")).with_file_name("examples/mio");
    assert!(program.exists(), "run `cargo build --example mio` first");
    let mut command = Command::new(program);
    command.args(["--name", "mio", "--listen", &own_address(), "--seed", seed, "--key-file"]).arg(keys.path());
    command.args(["--cluster-id", CLUSTER_ID, "--share", "by-mio=yes"]).stdout(Stdio::piped());
    Running::spawn(command)
}

#[test]
fn mio_example_joins_an_encrypted_cluster() {
    let keys = KeyFile::new(&[OLD]);
    let one = start_agent("one", &keys, &["--shared"]);
    let seed = field(&one.ready, "address");
    let two = start_agent("two", &keys, &["--seed", seed]);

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
    wait_for_value(&one, "/v1/shared/by-mio", "yes");
    assert_eq!(one.call("PUT", "/v1/shared/by-agent", b"yes").status, 200);
    example.line("shared key", |line| line == "shared key by-agent is Some(\"yes\")");

    // It reads messages.
    assert_eq!(one.call("POST", "/v1/nodes/mio/send", b"hello").status, 200);
    example.line("message", |line| line == "one says \"hello\"");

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
        wait_for_keys(&one, "mio", step);
        one.process.signal(Signal::HUP);
        wait_for_keys(&one, "one", step);
    }
    one.set("rotated", &"x".repeat(50_000));
    example.line("value under the new key", |line| line.starts_with("one set \"rotated\""));

    // It leaves.
    example.signal(Signal::TERM);
    assert!(example.wait().0.success());
    one.waits_for("mio", "left");
}

#[test]
#[ignore = "builds a release; the step `upgrade-all` runs it"]
fn mio_example_shares_keys_with_a_tokio_node_and_a_released_agent() {
    let program = Release::all().next().unwrap().program().unwrap();
    let keys = KeyFile::new(&[OLD]);
    let flags = ["--cluster-id", CLUSTER_ID, "--shared", "--key-file", keys.path().to_str().unwrap()];
    let released = Agent::start_by("released", &flags, |args| {
        let mut command = Command::new(program.path());
        command.args(args).env_clear().stdout(Stdio::piped());
        Running::spawn(command)
    });
    let seed = field(&released.ready, "address");

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let builder = Cluster::builder("tokio").cluster_id(CLUSTER_ID).seed(seed).key_file(keys.path()).shared_map(true);
    let node = runtime.block_on(builder.start()).unwrap();
    let map = node.shared_map().unwrap();
    runtime.block_on(map.wait_until_open(DEADLINE)).unwrap();
    map.set("by-tokio", "yes").unwrap();

    let mut example = start_example(&keys, seed);
    let mut example_reads = |change: &str| example.line(change, |line| line == format!("shared key {change}"));
    example_reads("by-tokio is Some(\"yes\")");
    wait_for_value(&released, "/v1/shared/by-mio", "yes");
    eventually("the example's write on tokio", || map.get("by-mio"));

    // Two copies include the example's.
    assert_eq!(released.call("PUT", "/v1/shared/by-agent?copies=2&timeout_s=25", b"yes").status, 200);
    example_reads("by-agent is Some(\"yes\")");
    assert_eq!(released.call("DELETE", "/v1/shared/by-mio", b"").status, 200);
    example_reads("by-mio is None");
}
