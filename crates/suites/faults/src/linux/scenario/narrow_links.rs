//! Long values on links with little bandwidth.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use tidings_harness::interrupt;

use crate::linux::cluster::Cluster;
use crate::linux::network::Host;
use crate::linux::{agent, tool};

const VALUE_BYTES: usize = 60_000;
const LONG_KEYS: [&str; 3] = ["first", "second", "third"];
const TIMES: usize = 10;
const PATIENCE: Duration = Duration::from_secs(60);

/// Limits each host's upload to `KBITS` kbit/s. Each value must reach all other hosts within twice the time that plain
/// connections from its owner would take, plus 2 s, and cost at most twice the bytes.
pub(super) fn long_values<const KBITS: u32>(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let (everyone, readers) = (cluster.others(&[]), cluster.others(&["host-1"]));
    for name in &everyone {
        limit_upload(cluster.host(name)?, KBITS)?;
    }
    cluster.live_together_for(Duration::from_secs(10))?;
    let sent = || everyone.iter().map(|name| bytes_sent(cluster.host(name)?)).sum::<Result<f64>>();
    let allowed = 2.0 * (readers.len() * VALUE_BYTES) as f64 * 8.0 / (f64::from(KBITS) * 1e3) + 2.0;
    let (mut slowest, mut most) = (0.0_f64, 0.0_f64);
    for time in 0..TIMES {
        let (value, before, began) = (time.to_string().repeat(VALUE_BYTES), sent()?, Instant::now());
        cluster.set("host-1", "long", &value)?;
        for reader in &readers {
            cluster.arrival(reader, PATIENCE, |view| view.reads("host-1", "long", &value))?;
        }
        let took = began.elapsed().as_secs_f64();
        // Further copies may still be under way.
        interrupt::sleep(Duration::from_secs(2))?;
        let copies = (sent()? - before) / (readers.len() * VALUE_BYTES) as f64;
        cluster.tell(format_args!("{VALUE_BYTES} bytes took {took:.2} s, and {copies:.2} times their bytes"));
        (slowest, most) = (slowest.max(took), most.max(copies));
    }
    ensure!(slowest <= allowed, "a value took {slowest:.2} s, allowed: {allowed:.2} s");
    ensure!(most <= 2.0, "a value took {most:.2} times its bytes, allowed: 2");
    cluster.nobody_was_declared_dead()
}

/// Times a joiner's transfer twice: undisturbed, and while the owner collects one tombstone a second.
pub(super) fn transfer_during_collection(cluster: &mut Cluster<'_>) -> Result<()> {
    const GRACE_SECONDS: u32 = 20;
    cluster.kill("host-2")?;
    cluster.kill("host-1")?;
    cluster.start_agent_with("host-1", &["--marked-for-deletion-grace-period", &format!("{GRACE_SECONDS}s")])?;
    limit_upload(cluster.host("host-1")?, 400)?;
    for key in LONG_KEYS {
        cluster.set("host-1", key, &"v".repeat(VALUE_BYTES))?;
    }
    // The log must begin with a long value. If the first piece were short, starting again would cost almost nothing.
    cluster.set("host-1", "host", "rewritten")?;
    let undisturbed = time_to_fetch(cluster)?;
    cluster.leave("host-2")?;

    for second in 0..GRACE_SECONDS {
        let key = format!("job-{second}");
        cluster.set("host-1", &key, "running")?;
        cluster.delete("host-1", &key)?;
        interrupt::sleep(Duration::from_secs(1))?;
    }
    let before = collected_version(cluster)?;
    let took = time_to_fetch(cluster)?;
    ensure!(collected_version(cluster)? > before, "the owner collected nothing during the transfer");
    cluster.tell(format_args!("the transfer took {undisturbed:.1?} without deletions, and {took:.1?} with them"));
    ensure!(took <= 2 * undisturbed, "collecting tombstones more than doubled the time of the transfer");
    Ok(())
}

/// Starts the agent of host-2, and returns how long it takes to fetch the long values.
fn time_to_fetch(cluster: &mut Cluster<'_>) -> Result<Duration> {
    let value = "v".repeat(VALUE_BYTES);
    cluster.start_agent("host-2")?;
    let began = Instant::now();
    cluster.until("host-2 holds the long values", &["host-2"], PATIENCE, |view| {
        LONG_KEYS.iter().all(|key| view.reads("host-1", key, &value))
    })?;
    Ok(began.elapsed())
}

/// Returns the version up to which host-1 has collected its tombstones.
fn collected_version(cluster: &Cluster<'_>) -> Result<u64> {
    let view = agent::view(cluster.host("host-1")?)?;
    Ok(view.member("host-1").context("host-1 does not list itself")?.last_gc_version)
}

fn limit_upload(host: &Host, kbits: u32) -> Result<()> {
    tc(host, &format!("qdisc add dev eth0 root tbf rate {kbits}kbit burst 1600 latency 400ms")).map(drop)
}

fn tc(host: &Host, arguments: &str) -> Result<String> {
    tool::run(host.namespace().command(tool::command("tc").get_program()).args(arguments.split(' ')), "")
}

fn bytes_sent(host: &Host) -> Result<f64> {
    let counters = tc(host, "-s qdisc show dev eth0")?;
    let bytes = counters.split_whitespace().skip_while(|word| *word != "Sent").nth(1);
    Ok(bytes.with_context(|| format!("tc shows no bytes: {counters}"))?.parse()?)
}
