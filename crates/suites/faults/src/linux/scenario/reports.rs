//! Scenarios that check what the agents' reports cost, and that they raise no false alarm.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use tidings_harness::interrupt;

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;
use crate::linux::scenario::diagnosis::{OBSERVER, all_have_reported, keeps_warning_of, shows, warnings, warns_of};

/// Longer than trouble takes to be reported.
const AFTERMATH: Duration = Duration::from_secs(20);

/// Every agent has the keys `host` and `cluster.key`.
const KEYS: usize = 2;

/// With the member's id and its other keys, a value of this length takes most of the room in a join.
const SHORT_VALUE_BYTES: usize = 300;

/// Key-values that miss the news of a join are offered at least 50 ms later.
const WITH_THE_JOIN_MS: u64 = 25;

pub(super) fn deploy(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;

    for (name, is_graceful) in [("host-1", true), ("host-3", false), ("host-4", true), ("host-5", false)] {
        if is_graceful { cluster.leave(name) } else { cluster.kill(name) }?;
        keeps_warning_of(cluster, &[], Duration::from_secs(4))?;
        cluster.start_agent(name)?;
        cluster.everyone_is_live()?;
        keeps_warning_of(cluster, &[], Duration::from_secs(2))?;
    }
    keeps_warning_of(cluster, &[], AFTERMATH)?;
    all_have_reported(cluster)?;

    let versions = versions(cluster)?;
    ensure!(versions.values().all(|version| *version == KEYS as u64 + 1), "not one report each: {versions:?}");
    cluster.tell("there was no warning, and each agent has written its report once");
    Ok(())
}

pub(super) fn join(cluster: &mut Cluster<'_>) -> Result<()> {
    all_have_reported(cluster)?;
    let value = "v".repeat(SHORT_VALUE_BYTES);

    // The news of the join must not merge with that of the farewell.
    cluster.leave("host-5")?;
    interrupt::sleep(Duration::from_secs(5))?;
    cluster.start_agent_with("host-5", &["--set", &format!("short={value}")])?;
    let peers = cluster.others(&["host-5"]);
    cluster.until("the key has arrived", &peers, SOON, |view| view.reads("host-5", "short", &value))?;

    // A peer may by chance hear of the member in another way first.
    let delays: Vec<u64> = peers.iter().map(|peer| delay_of_keys(cluster, peer)).collect::<Result<_>>()?;
    cluster.tell(format_args!("the key came {delays:?} ms after the member"));
    let late = delays.iter().filter(|delay| **delay > WITH_THE_JOIN_MS).count();
    ensure!(late <= 1, "the key did not travel with the join");

    let before = agent::view(cluster.host(OBSERVER)?)?;
    ensure!(before.member("host-5").is_some_and(|member| member.software.is_none()), "the report came with the join");
    all_have_reported(cluster)?;
    let after = agent::view(cluster.host(OBSERVER)?)?;
    ensure!(after.sequence == before.sequence, "the report has caused an event");
    ensure!(
        after.member("host-5").is_some_and(|member| member.keys.len() == KEYS + 1),
        "the report is listed as a key"
    );
    Ok(())
}

/// Returns how many milliseconds after the restarted member its key arrived, according to `tidings watch --since`.
fn delay_of_keys(cluster: &Cluster<'_>, at: &str) -> Result<u64> {
    #[derive(Deserialize)]
    struct Event {
        event: String,
        generation_id: u64,
        key: Option<String>,
        at_ms: u64,
    }

    let generation_id = cluster.generation_id("host-5")?;
    let mut command = cluster.command(at, &["watch", "--json", "--since", "10m", "--member", "host-5"])?;
    let mut watch = command.stdout(Stdio::piped()).spawn()?;
    let lines = watch.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
    let (sender, events) = mpsc::channel();
    thread::spawn(move || {
        let parsed = lines.map_while(|line| serde_json::from_str::<Event>(&line.ok()?).ok());
        parsed.filter(|event| event.generation_id == generation_id).try_for_each(|event| sender.send(event))
    });

    let (mut member_at, mut key_at) = (None, None);
    while member_at.zip(key_at).is_none()
        && let Ok(event) = events.recv_timeout(SOON)
    {
        if event.key.as_deref() == Some("short") {
            key_at = Some(event.at_ms);
        } else if event.event == "member-live" {
            member_at = Some(event.at_ms);
        }
    }
    watch.kill()?;
    watch.wait()?;

    let (member_at, key_at) = member_at.zip(key_at).context("the events of the join are missing")?;
    Ok(key_at.saturating_sub(member_at))
}

pub(super) fn two_hosts(cluster: &mut Cluster<'_>) -> Result<()> {
    for name in ["host-1", "host-2"] {
        cluster.leave(name)?;
        cluster.start_agent_with(name, &["--limits-max-keys-per-node", &(KEYS + 2).to_string()])?;
    }
    all_have_reported(cluster)?;

    for key in ["one", "another"] {
        cluster.set("host-1", key, "fits")?;
        cluster.reads(&[OBSERVER], "host-1", key, "fits")?;
    }
    let view = agent::view(cluster.host(OBSERVER)?)?;
    ensure!(view.member("host-1").is_some_and(|member| member.software.is_none()), "the report has not made room");

    // The agent would restore these keys, and without its limit also publish a report that its peer has no room for.
    for key in ["one", "another"] {
        cluster.delete("host-1", key)?;
    }

    // The survivor reaches nobody, but its network is not at fault.
    cluster.kill("host-1")?;
    shows(cluster, |output| output.contains("this node reaches only"))?;
    interrupt::sleep(Duration::from_secs(5))?;
    cluster.start_agent("host-1")?;
    warns_of(cluster, &[])?;
    keeps_warning_of(cluster, &[], AFTERMATH)
}

pub(super) fn partition(cluster: &mut Cluster<'_>) -> Result<()> {
    let (five, four) = (["host-1", "host-2", "host-3", "host-4", "host-5"], ["host-6", "host-7", "host-8", "host-9"]);
    all_have_reported(cluster)?;
    let before = versions(cluster)?;

    let both_ways = [Rule::OneWay { from: &five, to: &four }, Rule::OneWay { from: &four, to: &five }];
    let deadline = cluster.break_network("four hosts are cut off from five", &both_ways)?;
    cluster.holds_dead(&five, &four, deadline + AFTERMATH)?;
    cluster.holds_dead(&four, &five, deadline + AFTERMATH)?;
    interrupt::sleep(AFTERMATH)?;
    let during = versions(cluster)?;
    ensure!(during == before, "agents have written during the partition: {during:?}");

    cluster.heal()?;
    cluster.everyone_is_live()?;
    interrupt::sleep(AFTERMATH)?;
    let after = versions(cluster)?;
    for (name, version) in &after {
        let allowed = u64::from(four.contains(&name.as_str()));
        ensure!(*version <= before[name] + allowed, "{name} has written too often: {after:?}");
    }

    let writes = after.values().sum::<u64>() - before.values().sum::<u64>();
    cluster.tell(format_args!("the partition has caused {writes} writes"));
    shows(cluster, |output| warnings(output).filter(|line| line.contains("was cut off")).count() == 3)
}

/// Returns the version of each agent's own key-values, which every write raises.
fn versions(cluster: &Cluster<'_>) -> Result<BTreeMap<String, u64>> {
    let views = cluster.views()?;
    Ok(views.iter().filter_map(|view| Some((view.name.clone(), view.member(&view.name)?.max_version))).collect())
}
