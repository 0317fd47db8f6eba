//! Scenarios with lossy, filtered or small-MTU links.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::linux::agent::{metric, notices, unready};
use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;
use crate::linux::view::{Liveness, View};

const LOSS_PERCENT: u8 = 30;
const LOSS_TIME: Duration = Duration::from_secs(60);

/// How many values are sent in sequence from one host to another to time the gossip.
const VALUES: u32 = 20;
/// How much longer the values may take while a host is blackholed. If rounds waited for that host, each round that
/// dials it would add the 3 s connect timeout.
const LONGEST_DELAY: Duration = Duration::from_secs(3);

pub(super) fn packet_loss(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let what = format!("{LOSS_PERCENT} % of all packets are lost");
    cluster.break_network(&what, &[Rule::Loss { percent: LOSS_PERCENT }])?;
    let everyone = cluster.others(&[]);
    for name in &everyone {
        cluster.set(name, "lossy", name)?;
    }
    cluster.until("every agent has every member's update", &everyone, SOON, |view| {
        everyone.iter().all(|name| view.reads(name, "lossy", name))
    })?;
    let live = everyone.len();
    cluster.hold("all agents see each other as live", LOSS_TIME, |view| view.names(Liveness::Live).len() == live)?;
    cluster.nobody_was_declared_dead()?;
    let drops = cluster.heal()?;
    let percent = drops.dropped * 100 / drops.seen.max(1);
    ensure!(percent.abs_diff(LOSS_PERCENT.into()) <= 2, "{percent} % were lost instead of {LOSS_PERCENT}: {drops}");
    Ok(())
}

pub(super) fn blackhole(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(Duration::from_secs(5))?;
    let before = time_of_values(cluster, "before")?;

    let deadline = cluster.break_network("host-5's packets vanish", &[Rule::Blackhole("host-5")])?;
    let meanwhile = time_of_values(cluster, "meanwhile")?;
    ensure!(
        meanwhile <= before + LONGEST_DELAY,
        "the rounds are slower: {VALUES} values took {meanwhile:.1?} instead of {before:.1?}"
    );
    let others = cluster.others(&["host-5"]);
    cluster.holds_dead(&others, &["host-5"], deadline)?;
    cluster.holds_live(&others, &others, SOON)?;
    let dead = time_of_values(cluster, "dead")?;
    ensure!(dead <= before + LONGEST_DELAY, "the rounds are slower: {VALUES} values took {dead:.1?}");

    cluster.heal()?;
    cluster.everyone_is_live()
}

/// How long an agent takes to give up on datagrams with each of the others.
const WITHOUT_UDP: Duration = Duration::from_secs(30);

pub(super) fn only_tcp(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let (some, others) = (["host-1", "host-2"], ["host-3", "host-4", "host-5"]);
    let rule = Rule::OnlyTcp { between: &some, and: &others };
    cluster.break_network("UDP between host-1, host-2 and the others vanishes", &[rule])?;
    let everyone = cluster.others(&[]);
    let live = everyone.len();
    cluster.hold("all agents see each other as live", WITHOUT_UDP, |view| view.names(Liveness::Live).len() == live)?;
    cluster.set("host-1", "over", "tcp")?;
    cluster.reads(&everyone, "host-1", "over", "tcp")?;
    cluster.nobody_was_declared_dead()?;
    let unanswered = metric(cluster.host("host-1")?, "tidings_datagrams_failed_total{reason=\"unanswered\"}")?;
    ensure!(unanswered > 0.0, "host-1 counts no unanswered datagram");
    let deadline = cluster.unplug("host-5")?;
    cluster.holds_dead(&cluster.others(&["host-5"]), &["host-5"], deadline)?;
    cluster.plug_in("host-5")?;
    let drops = cluster.heal()?;
    ensure!(drops.dropped > 0, "no datagram was dropped: {drops}");
    cluster.everyone_is_live()
}

/// The smallest MTU that IPv6 allows.
const NARROWEST: u16 = 1_280;

pub(super) fn narrow_path(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let everyone = cluster.others(&[]);
    for name in &everyone {
        cluster.host(name)?.namespace().ip(&format!("link set eth0 mtu {NARROWEST}\n"))?;
    }
    // Lengths around the switch from datagrams to connections, and one far above it.
    for length in (900..=1_300).step_by(40).chain([20_000]) {
        let value = "v".repeat(length);
        cluster.set("host-1", "long", &value)?;
        let what = format!("{length} bytes are everywhere");
        cluster.until(&what, &everyone, SOON, |view| view.reads("host-1", "long", &value))?;
    }
    for name in &everyone {
        let host = cluster.host(name)?;
        let received = metric(host, "tidings_datagrams_total{direction=\"received\"}")?;
        ensure!(received > 0.0, "{name} has received no datagram");
        let counters = host.namespace().enter(|| Ok(fs::read_to_string("/proc/thread-self/net/snmp6")?))?;
        let fragments = counters.lines().find_map(|line| line.strip_prefix("Ip6FragCreates")).map(str::trim);
        ensure!(fragments == Some("0"), "{name} has sent fragments: {fragments:?}");
    }
    cluster.nobody_was_declared_dead()
}

/// Longer than the agents' datagrams, but shorter than their full TCP segments.
const LONGEST_PACKET: u16 = 1_230;
/// After this uptime, an agent stays ready even if key-values fail to arrive.
const JOINING: Duration = Duration::from_secs(40);
/// The deadline for a warning that the agent delays in case the data is merely in flight.
const WARNED: Duration = Duration::from_secs(90);

pub(super) fn only_udp(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.break_network("all TCP from and to host-3 vanishes", &[Rule::NoTcp("host-3")])?;
    for name in ["host-1", "host-3"] {
        cluster.set(name, "long", &"v".repeat(5_000))?;
    }
    for name in cluster.others(&[]) {
        cluster.says("that TCP fails", name, WARNED, |host| {
            Ok(notices(host)?.iter().any(|(_, text)| text.contains("TCP, which fails with that member: timed out")))
        })?;
        cluster.says("the same in its log", name, WARNED, |_| cluster.log_has(name, "TCP to it fails"))?;
        ensure!(!cluster.log_has(name, "MTU")?, "{name} blames the MTU");
    }
    cluster.heal()?;
    cluster.nobody_was_declared_dead()
}

pub(super) fn long_packets(cluster: &mut Cluster<'_>) -> Result<()> {
    const PROBLEM: &str = "key-values of host-1 do not arrive: large messages may not get through";
    cluster.everyone_is_live()?;
    cluster.live_together_for(JOINING)?;
    let vanish = |cluster: &mut Cluster<'_>| {
        let rule = Rule::Long { host: "host-3", bytes: LONGEST_PACKET };
        cluster.break_network("long packets from and to host-3 vanish", &[rule])
    };
    vanish(cluster)?;
    cluster.set("host-1", "long", &"v".repeat(5_000))?;
    cluster.set("host-1", "short", "value")?;
    // Exchanges hang meanwhile, each until its deadline.
    let is_there = |view: &View| view.reads("host-1", "short", "value");
    cluster.until("the short value reaches both other hosts", &["host-2", "host-3"], WARNED, is_there)?;
    let is_warned_of = |host: &_| {
        let found = notices(host)?;
        Ok(found.iter().any(|(code, text)| code == "key-values-missing" && text.starts_with(PROBLEM)))
    };
    cluster.says("whose key-values are missing", "host-3", WARNED, is_warned_of)?;
    cluster.says("the same in its log", "host-3", WARNED, |_| cluster.log_has("host-3", PROBLEM))?;
    cluster.says("that it is still ready", "host-3", SOON, |host| Ok(unready(host)?.is_none()))?;
    ensure!(!is_warned_of(cluster.host("host-2")?)?, "host-2 warns although it lacks nothing");

    // An agent that has never had the complete state must not report ready.
    cluster.heal()?;
    cluster.leave("host-3")?;
    vanish(cluster)?;
    cluster.start_agent("host-3")?;
    cluster.tell("host-3 is started again");
    cluster.says("that it is not ready", "host-3", WARNED, |host| {
        Ok(unready(host)?.is_some_and(|why| why.contains("key-values of a member have not arrived")))
    })?;
    cluster.says("whose key-values are missing", "host-3", WARNED, is_warned_of)?;

    cluster.heal()?;
    cluster.says("that it is ready, with no warning", "host-3", SOON, |host| {
        Ok(!is_warned_of(host)? && unready(host)?.is_none())
    })?;
    cluster.until("the long value", &["host-3"], SOON, |view| view.reads("host-1", "long", &"v".repeat(5_000)))?;
    cluster.nobody_was_declared_dead()
}

/// Times `VALUES` values from host-1 to host-2, each set once the previous one has arrived.
fn time_of_values(cluster: &Cluster<'_>, key: &str) -> Result<Duration> {
    let start = Instant::now();
    for number in 1..=VALUES {
        let value = number.to_string();
        cluster.set("host-1", key, &value)?;
        cluster.arrival("host-2", SOON, |view| view.reads("host-1", key, &value))?;
    }
    let time = start.elapsed();
    cluster.tell(format_args!("{VALUES} values went from host-1 to host-2 one after the other in {time:.1?}"));
    Ok(time)
}
