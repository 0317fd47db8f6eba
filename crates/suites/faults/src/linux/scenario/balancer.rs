//! Agents whose only seed is a load balancer that includes unready pods, and so the caller.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_harness::{Wait, interrupt};

use crate::linux::cluster::{Cluster, Setup};
use crate::linux::network::GOSSIP_PORT;
use crate::linux::scenario::diagnosis;
use crate::linux::{agent, tool};

const PODS: [&str; 3] = ["host-1", "host-2", "host-3"];
const BALANCER: &str = "host-4";
const READY: Wait = Wait { timeout: Duration::from_secs(10), interval: Duration::from_millis(10) };
/// Longer than the minute for which a node remembers a refusal.
const REFUSED_FOR: Duration = Duration::from_secs(75);

pub(super) fn setup() -> Setup {
    Setup { hosts: 4, seed: BALANCER, seed_is_up: false, ..diagnosis::shipped() }
}

/// `mode` is that of nftables' `numgen`: `random`, or `inc` for round robin.
pub(super) fn play(cluster: &mut Cluster<'_>, mode: &str) -> Result<()> {
    PODS.iter().try_for_each(|pod| cluster.kill(pod))?;
    cluster.host(BALANCER)?.namespace().enter(|| Ok(std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")?))?;

    starts(cluster, mode)?;
    wrong_key(cluster, mode)?;
    rollouts(cluster, mode)
}

fn starts(cluster: &mut Cluster<'_>, mode: &str) -> Result<()> {
    balance(cluster, mode, &PODS)?;
    let start = Instant::now();
    PODS.iter().try_for_each(|pod| start_pod(cluster, pod, &["--shared"]))?;
    PODS.iter().try_for_each(|pod| await_ready(cluster, pod).map(drop))?;
    cluster.tell(format_args!("three pods that start together are ready ({:.1?})", start.elapsed()));

    let mut slowest = Duration::ZERO;
    let mut returned = 0;
    for (number, pod) in (1..=100).zip(PODS.into_iter().cycle()) {
        cluster.everyone_is_live()?;
        cluster.leave(pod)?;
        start_pod(cluster, pod, &[])?;
        slowest = slowest.max(await_ready(cluster, pod)?);

        let host = cluster.host(pod)?;
        let view = agent::view(host)?;
        let has_peer = cluster.others(&[pod]).iter().any(|other| view.member(other).is_some());
        ensure!(has_peer, "start {number} is ready alone: {view}");
        returned += u32::from(agent::metric(host, r#"tidings_rejected_packets_total{reason="own-packet"}"#)? > 0.0);
    }

    ensure!(returned > 0, "the balancer never led a pod to itself");
    cluster
        .tell(format_args!("none of 100 starts is ready alone; {returned} reached themselves ({slowest:.1?} at most)"));
    PODS.iter().try_for_each(|pod| cluster.kill(pod))
}

/// Leaves the first pod running.
fn wrong_key(cluster: &mut Cluster<'_>, mode: &str) -> Result<()> {
    let [first, stranger, _] = PODS;
    balance(cluster, mode, &[first])?;
    start_pod(cluster, first, &["--shared"])?;
    cluster.tell(format_args!("the first pod is ready ({:.1?})", await_ready(cluster, first)?));

    balance(cluster, mode, &[first, stranger])?;
    cluster.host(stranger)?.wipe()?;
    cluster.start_agent_with_another_key(stranger)?;
    let start = Instant::now();
    while start.elapsed() < REFUSED_FOR {
        ensure!(agent::unready(cluster.host(stranger)?)?.is_some(), "the pod with a wrong key is ready");
        ensure!(agent::unready(cluster.host(first)?)?.is_none(), "the first pod is no longer ready");
        interrupt::sleep(Duration::from_millis(200))?;
    }
    cluster.tell(format_args!("a pod with a wrong key is not ready, for {REFUSED_FOR:?}"));
    cluster.kill(stranger)
}

/// Replaces a single replica. The old pod stops as soon as the new one is ready.
fn rollouts(cluster: &mut Cluster<'_>, mode: &str) -> Result<()> {
    for number in 0..20 {
        let [old, new] = [number, number + 1].map(|index| PODS[index % PODS.len()]);
        agent::with_api(cluster.host(old)?, |api| api.call("PUT", &format!("/v1/shared/key-{number}"), "x"))?;

        balance(cluster, mode, &[new, old])?;
        start_pod(cluster, new, &["--shared"])?;
        await_ready(cluster, new)?;
        cluster.leave(old)?;

        let keys = agent::with_api(cluster.host(new)?, |api| api.get("/v1/shared"))?;
        ensure!(
            keys.as_object().is_some_and(|keys| keys.len() == number + 1),
            "rollout {number} has lost keys: {keys}"
        );
    }
    cluster.tell("20 rollouts of a single replica have kept its shared keys");
    Ok(())
}

/// Starts a pod with an empty disk, so that it has only the balancer to go by.
fn start_pod(cluster: &mut Cluster<'_>, pod: &str, flags: &[&str]) -> Result<()> {
    cluster.host(pod)?.wipe()?;
    cluster.start_agent_with(pod, flags)
}

/// Makes the balancer forward each connection to one of `pods`.
fn balance(cluster: &Cluster<'_>, mode: &str, pods: &[&str]) -> Result<()> {
    let mut targets = Vec::new();
    for (index, pod) in pods.iter().enumerate() {
        targets.push(format!("{index} : {}", cluster.host(pod)?.address()));
    }

    let (count, targets) = (targets.len(), targets.join(", "));
    let rules = format!(
        "flush ruleset\ntable ip balancer {{\n\
         chain pick {{\ntype nat hook prerouting priority dstnat\n\
         tcp dport {GOSSIP_PORT} dnat to numgen {mode} mod {count} map {{ {targets} }}\n}}\n\
         chain hide {{\ntype nat hook postrouting priority srcnat\nmasquerade\n}}\n}}\n"
    );
    let mut nft = cluster.host(BALANCER)?.namespace().command(tool::command("nft").get_program());
    tool::run(nft.args(["-f", "-"]), &rules).map(drop)
}

fn await_ready(cluster: &Cluster<'_>, pod: &str) -> Result<Duration> {
    let (start, host) = (Instant::now(), cluster.host(pod)?);
    READY.until(&format!("{pod} to be ready"), || Ok(agent::unready(host)?.is_none()))?;
    Ok(start.elapsed())
}
