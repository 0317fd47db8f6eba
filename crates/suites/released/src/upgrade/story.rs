//! The steps of each test: newcomers, an upgrade and a rollback; or a key rotation.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use tidings_harness::{Program, new_key};

use super::cluster::{Cluster, Encryption, Variant};

const FIRST: [&str; 3] = ["one", "two", "three"];
const NEWCOMERS: [&str; 2] = ["four", "five"];

/// The number of agents in the cluster whose key is changed.
const KEY_HOLDERS: usize = 20;

/// How often to try the datagram check. Late answers on a busy machine fail it now and then; incompatible datagrams
/// fail it every time.
const ATTEMPTS: usize = 5;

/// Long enough for an agent that no peer understands to be declared dead.
const LONG_ENOUGH: Duration = Duration::from_secs(25);

/// Upgrades a cluster from `old` to `new`, then rolls it back. Returns the number of writes.
pub(super) fn upgrade(name: &str, variant: Variant, old: &Program, new: &Program) -> Result<u64> {
    let cluster = Cluster::new(name, variant, &[&FIRST[..], &NEWCOMERS].concat())?;
    if variant.encryption == Encryption::Key {
        // Each version reads a key that the other one has made.
        cluster.change_keys(&[&new_key(old)?, &new_key(new)?])?;
    }
    under_a_writer(&cluster, || upgrade_and_return(&cluster, old, new))
}

/// Rotates the key of a cluster of one version. Returns the number of writes.
pub(super) fn key_change(name: &str, variant: Variant, program: &Program) -> Result<u64> {
    let names: Vec<String> = (1..=KEY_HOLDERS).map(|number| format!("agent-{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let cluster = Cluster::new(name, variant, &names)?;
    under_a_writer(&cluster, || change_keys(&cluster, &names, program))
}

/// Upgrades a larger cluster. Fails unless 99 % of the copies lag by at most 5 s while nearly all, half and a few of
/// the agents are of the `old` version. Returns the number of writes.
pub(super) fn freshness(name: &str, variant: Variant, old: &Program, new: &Program) -> Result<u64> {
    const AGENTS: usize = 16;
    let names: Vec<String> = (1..=AGENTS).map(|number| format!("agent-{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let cluster = Cluster::new(name, variant, &names)?;
    names.iter().try_for_each(|name| cluster.run(name, old))?;
    under_a_writer(&cluster, || {
        for upgraded in [0..2, 2..AGENTS / 2, AGENTS / 2..AGENTS - 2] {
            names[upgraded.clone()].iter().try_for_each(|name| cluster.run(name, new))?;
            cluster.agrees()?;
            let lags = cluster.lags(Duration::from_secs(10))?;
            let lag = lags.get(lags.len() * 99 / 100).context("no agent was read")?.as_secs_f64();
            cluster.tell(&format!("{} of {AGENTS} are upgraded, and 99 % lag by at most {lag:.1} s", upgraded.end))?;
            ensure!(lag <= 5.0, "99 % of the copies lag by up to {lag:.1} s, allowed: 5 s");
        }
        cluster.agrees()
    })
}

fn under_a_writer(cluster: &Cluster, story: impl FnOnce() -> Result<()>) -> Result<u64> {
    thread::scope(|scope| {
        let writer = scope.spawn(|| cluster.keep_writing());
        let done = story();
        cluster.end();
        let writes = writer.join().unwrap_or_else(|_| Err(anyhow!("the writer panicked")));
        // Report the writer's error first, since it probably caused any later one.
        writes.and_then(|writes| done.map(|()| writes))
    })
}

fn upgrade_and_return(cluster: &Cluster, old: &Program, new: &Program) -> Result<()> {
    let replace = |name: &&str, program: &Program| cluster.run(name, program).and_then(|()| cluster.agrees());
    exchange_datagrams(cluster, old, new)?;
    FIRST[1..].iter().try_for_each(|name| cluster.run(name, old))?;
    cluster.agrees()?;
    NEWCOMERS.iter().try_for_each(|name| replace(name, new))?;
    stay_together(cluster)?;
    cluster.tell("agents of this version have joined released ones")?;
    FIRST.iter().try_for_each(|name| replace(name, new))?;
    cluster.tell("all are of this version")?;

    // Roll back, including the agents that never ran the released version.
    NEWCOMERS.iter().try_for_each(|name| replace(name, old))?;
    stay_together(cluster)?;
    FIRST.iter().try_for_each(|name| replace(name, old))?;
    cluster.tell("all are of the released version again")
}

/// Checks that the versions understand each other's datagrams, with one agent of each so that all traffic crosses
/// versions.
fn exchange_datagrams(cluster: &Cluster, old: &Program, new: &Program) -> Result<()> {
    let mut faults = Vec::new();
    while faults.len() < ATTEMPTS {
        cluster.run(FIRST[0], old)?;
        cluster.run(FIRST[1], new)?;
        cluster.agrees()?;
        match cluster.unanswered_datagrams()? {
            Some(fault) => faults.push(fault),
            None => return Ok(()),
        }
    }
    bail!("the versions do not understand each other's datagrams:\n  {}", faults.join("\n  "))
}

/// Moves a plaintext cluster to its first key, and then to a second one.
fn change_keys(cluster: &Cluster, names: &[&str], program: &Program) -> Result<()> {
    let (first, second) = (&*new_key(program)?, &*new_key(program)?);
    cluster.change_keys(&["plaintext", first])?;
    names.iter().try_for_each(|name| cluster.run(name, program))?;
    cluster.agrees()?;
    for lines in [&[first, "plaintext"][..], &[first], &[first, second], &[second, first], &[second]] {
        cluster.change_keys(lines)?;
        cluster.agrees()?;
        cluster.tell(&format!("all have read {} lines of keys", lines.len()))?;
    }
    cluster.tell("all have another key than their first one")
}

fn stay_together(cluster: &Cluster) -> Result<()> {
    thread::sleep(LONG_ENOUGH);
    cluster.agrees()
}
