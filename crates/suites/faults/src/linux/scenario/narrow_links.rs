//! Long values on links with little bandwidth.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::linux::cluster::Cluster;
use crate::linux::network::Host;
use crate::linux::tool;

const VALUE_BYTES: usize = 60_000;
const TIMES: usize = 10;
const PATIENCE: Duration = Duration::from_secs(60);

/// Limits each host's upload to `KBITS` kbit/s. Each value must reach all other hosts within twice the time that plain
/// connections from its owner would take, plus 2 s, and cost at most twice the bytes.
pub(super) fn long_values<const KBITS: u32>(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let (everyone, readers) = (cluster.others(&[]), cluster.others(&["host-1"]));
    for name in &everyone {
        tc(cluster.host(name)?, &format!("qdisc add dev eth0 root tbf rate {KBITS}kbit burst 1600 latency 400ms"))?;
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
        crate::linux::interrupt::sleep(Duration::from_secs(2))?;
        let copies = (sent()? - before) / (readers.len() * VALUE_BYTES) as f64;
        cluster.tell(format_args!("{VALUE_BYTES} bytes took {took:.2} s, and {copies:.2} times their bytes"));
        (slowest, most) = (slowest.max(took), most.max(copies));
    }
    ensure!(slowest <= allowed, "a value took {slowest:.2} s, allowed: {allowed:.2} s");
    ensure!(most <= 2.0, "a value took {most:.2} times its bytes, allowed: 2");
    cluster.nobody_was_declared_dead()
}

fn tc(host: &Host, arguments: &str) -> Result<String> {
    tool::run(host.namespace().command(tool::command("tc").get_program()).args(arguments.split(' ')), "")
}

fn bytes_sent(host: &Host) -> Result<f64> {
    let counters = tc(host, "-s qdisc show dev eth0")?;
    let bytes = counters.split_whitespace().skip_while(|word| *word != "Sent").nth(1);
    Ok(bytes.with_context(|| format!("tc shows no bytes: {counters}"))?.parse()?)
}
