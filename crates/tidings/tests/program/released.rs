//! What users of a release rely on: the exit codes, and the upgrade of a cluster without a key.

use std::process::{Command, Stdio};

use rustix::process::Signal;
use tidings_harness::Release;
use tidings_tokio::Cluster;

use crate::agent::Agent;
use crate::support::{DEADLINE, Running, eventually, field};

#[test]
fn commands_keep_their_released_exit_codes() {
    let agent = Agent::start("two", &["--set", "role=web"]);
    let api = agent.http();
    for line in include_str!("../released/exits.txt").lines() {
        let (code, command) = line.split_once(" tidings ").unwrap();
        let mut running = Running::start_with(&command.split(' ').collect::<Vec<_>>(), &[("TIDINGS_API", &api)]);
        let (status, _) = running.wait();
        assert_eq!(status.code(), code.parse().ok(), "{command}: {}", running.log());
    }
}

/// An unencrypted agent of b960f7de runs the same node as that commit's programs without a key.
#[test]
#[ignore = "builds a release; the step `upgrade-all` runs it"]
fn cluster_without_a_key_is_upgraded_node_by_node_with_the_changelogs_step() {
    assert!(include_str!("../../../../CHANGELOG.md").contains("1. Add `.allow_plaintext(true)` to each builder"));
    let program = Release::all().next().unwrap().program().unwrap();
    let mut old: Vec<(&str, Agent)> = Vec::new();
    for name in ["a", "b", "c"] {
        let seed = old.first().map(|(_, first)| format!("--seed={}", field(&first.ready, "address")));
        let flags = ["--cluster-id", "default-cluster", "--set", "version=old"].into_iter().chain(seed.as_deref());
        let agent = Agent::start_by(name, &Vec::from_iter(flags), |args| {
            let mut command = Command::new(program.path());
            command.args(args).env_clear().stdout(Stdio::piped());
            Running::spawn(command)
        });
        old.push((name, agent));
    }
    let seed = field(&old[0].1.ready, "address").to_owned();
    old.iter().for_each(|(name, _)| _ = old[0].1.waits_for(name, "live"));

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let without_the_step = runtime.block_on(Cluster::builder("d").start()).unwrap();
    let refusal = runtime.block_on(without_the_step.join([&seed])).unwrap_err();
    assert!(refusal.to_string().contains(".allow_plaintext(true)"), "{refusal}");

    let mut new: Vec<Cluster> = Vec::new();
    while let Some((name, mut agent)) = old.pop() {
        agent.process.signal(Signal::TERM);
        agent.process.wait();
        let builder = Cluster::builder(name).listen(field(&agent.ready, "address")).seed(&seed).allow_plaintext(true);
        new.push(runtime.block_on(builder.key_value("version", "new").start()).unwrap());

        for node in &new {
            runtime.block_on(node.wait_for_members(3, DEADLINE)).unwrap();
            for member in ["a", "b", "c"] {
                runtime.block_on(node.wait_for_key(member, "version", DEADLINE)).unwrap();
            }
            assert_eq!(node.stats().events.died, 0);
        }
        for (_, agent) in &old {
            let path = format!("/v1/nodes/{name}/keys/version");
            eventually("the new value", || (agent.call("GET", &path, b"").json["value"] == "new").then_some(()));
        }
    }
}
