//! Scenarios with shared keys.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tidings_harness::{Attempt, Wait};

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;

const TWO: [&str; 2] = ["host-1", "host-2"];
const THREE: [&str; 3] = ["host-3", "host-4", "host-5"];
const ALL: [&str; 5] = ["host-1", "host-2", "host-3", "host-4", "host-5"];

/// The time after a fault within which all tables must agree.
const AGREEMENT: Duration = Duration::from_secs(15);

pub(super) fn partition(cluster: &mut Cluster<'_>) -> Result<()> {
    restart_all(cluster)?;
    for key in ["both", "deleted", "revived"] {
        write(cluster, "host-1", &format!("{key}?copies=4"), Some("before"))?;
    }

    cut(cluster)?;
    write(cluster, "host-1", "two?copies=1", Some("x"))?;
    write(cluster, "host-4", "three?copies=2", Some("y"))?;
    // The hosts share a clock, so the later write of each pair wins.
    write(cluster, "host-3", "both?copies=2", Some("earlier"))?;
    write(cluster, "host-2", "both?copies=1", Some("later"))?;
    write(cluster, "host-1", "deleted?copies=1", Some("earlier"))?;
    write(cluster, "host-5", "deleted?copies=2", None)?;
    write(cluster, "host-2", "revived?copies=1", None)?;
    write(cluster, "host-3", "revived?copies=2", Some("later"))?;

    let (status, answer) = request(cluster, "host-1", "PUT", "/v1/shared/two?copies=2&timeout_s=1", "x")?;
    ensure!(status == 504, "a side with two agents confirmed two copies: {status} {answer}");
    agree(cluster, &TWO, &json!({"two": "x", "both": "later", "deleted": "earlier"}), SOON)?;
    agree(cluster, &THREE, &json!({"three": "y", "both": "earlier", "revived": "later"}), SOON)?;

    cluster.heal()?;
    agree(cluster, &ALL, &json!({"two": "x", "three": "y", "both": "later", "revived": "later"}), AGREEMENT)
}

pub(super) fn kill_all(cluster: &mut Cluster<'_>) -> Result<()> {
    restart_all(cluster)?;
    let mut expected = BTreeMap::new();
    for number in 0..100 {
        let key = format!("key-{number}");
        write(cluster, ALL[number % ALL.len()], &key, Some("x"))?;
        expected.insert(key, "x");
    }
    restart_all(cluster)?;
    agree(cluster, &ALL, &json!(expected), AGREEMENT)?;

    // Now each side's last writes are on its own disks only, and gossip cannot repeat them.
    cut(cluster)?;
    for (host, key, value) in [
        ("host-1", "key-0", None),
        ("host-5", "key-1", None),
        ("host-2", "key-2", Some("two")),
        ("host-4", "key-3", Some("three")),
    ] {
        write(cluster, host, key, value)?;
        match value {
            Some(value) => expected.insert(key.to_owned(), value),
            None => expected.remove(key),
        };
    }
    kill(cluster)?;
    cluster.heal()?;
    start(cluster)?;
    agree(cluster, &ALL, &json!(expected), AGREEMENT)
}

pub(super) fn undialable(cluster: &mut Cluster<'_>) -> Result<()> {
    let restart = |cluster: &mut Cluster<'_>, name, within| {
        cluster.kill(name)?;
        // The key must come from a peer.
        cluster.host(name)?.wipe()?;
        cluster.start_agent_with(name, &["--shared"])?;
        cluster.says("that it is ready", name, within, |host| Ok(agent::unready(host)?.is_none()))?;
        cluster.everyone_is_live()
    };
    cluster.everyone_is_live()?;
    ALL[..3].iter().try_for_each(|name| restart(cluster, *name, SOON))?;
    write(cluster, "host-1", "key?copies=2", Some("x"))?;

    let rules = "add table ip firewall; add chain ip firewall in { type filter hook input priority 0; }; \
                 add rule ip firewall in meta l4proto { tcp, udp } th dport 7000 drop";
    ensure!(cluster.host("host-3")?.namespace().command("nft").arg(rules).status()?.success(), "nft refused the rules");
    for _ in 0..5 {
        restart(cluster, "host-2", Duration::from_secs(8))?;
        agree(cluster, &TWO, &json!({"key": "x"}), Duration::ZERO)?;
    }
    cluster.says("whom it has waited for", "host-2", SOON, |host| {
        Ok(agent::notices(host)?
            .iter()
            .any(|(code, text)| code == "shared-silent-participant" && text.contains("host-3")))
    })
}

fn restart_all(cluster: &mut Cluster<'_>) -> Result<()> {
    kill(cluster)?;
    start(cluster)
}

fn kill(cluster: &mut Cluster<'_>) -> Result<()> {
    ALL.iter().try_for_each(|name| cluster.signal(name, Signal::KILL))?;
    ALL.iter().try_for_each(|name| cluster.kill(name))?;
    cluster.tell("all agents were killed");
    Ok(())
}

fn start(cluster: &mut Cluster<'_>) -> Result<()> {
    for name in ALL {
        cluster.start_agent_with(name, &["--shared"])?;
    }
    for name in ALL {
        cluster.says("that it is ready", name, SOON, |host| Ok(agent::unready(host)?.is_none()))?;
    }
    cluster.everyone_is_live()
}

fn cut(cluster: &mut Cluster<'_>) -> Result<()> {
    let both_ways = [Rule::OneWay { from: &TWO, to: &THREE }, Rule::OneWay { from: &THREE, to: &TWO }];
    let deadline = cluster.break_network("host-1 and host-2 are cut off from the rest", &both_ways)? + SOON;
    cluster.holds_dead(&TWO, &THREE, deadline)?;
    cluster.holds_dead(&THREE, &TWO, deadline)
}

/// Sets a shared key, or deletes it if there is no value. `key` may end in a query.
fn write(cluster: &Cluster<'_>, at: &str, key: &str, value: Option<&str>) -> Result<()> {
    let method = if value.is_some() { "PUT" } else { "DELETE" };
    let (status, answer) = request(cluster, at, method, &format!("/v1/shared/{key}"), value.unwrap_or_default())?;
    ensure!(status == 200, "{method} of {key} at {at} was answered with {status}: {answer}");
    Ok(())
}

fn request(cluster: &Cluster<'_>, at: &str, method: &str, path: &str, body: &str) -> Result<(u16, String)> {
    agent::with_api(cluster.host(at)?, |api| api.request(method, path, body))
}

/// Waits until the agents in `at` have exactly these values, with the same stamps.
fn agree(cluster: &Cluster<'_>, at: &[&str], expected: &Value, within: Duration) -> Result<()> {
    let start = Instant::now();
    Wait { timeout: within, interval: Duration::from_millis(100) }.poll(|| {
        let mut tables = Vec::new();
        for name in at {
            tables.push(agent::with_api(cluster.host(name)?, |api| api.get("/v1/shared"))?);
        }

        let first = tables[0].as_object().into_iter().flatten();
        let values: Value = first.map(|(key, held)| (key.clone(), held["value"].clone())).collect();
        let holds = values == *expected && tables.iter().all(|table| *table == tables[0]);
        Ok(Attempt::done_if(holds, || format!("expected {expected}, but the tables are {}", json!(tables))))
    })?;

    let (hosts, took) = (at.len(), start.elapsed().as_secs_f64());
    cluster.tell(format_args!("{hosts} hosts have the expected table ({took:.1} s of {:.1})", within.as_secs_f64()));
    Ok(())
}
