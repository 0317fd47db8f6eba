//! Whether real agents cost what the simulator says, and see a crash when it says so.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tidings_core::Dialect;
use tidings_sim::{Report, Scenario};

use crate::linux::agent;
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::fault::Rule;
use crate::linux::interrupt;
use crate::linux::scenario::slow;

/// What they said at their start has died away after this.
const SETTLING: Duration = Duration::from_secs(20);
/// For so long the bytes are counted.
const COUNTED: Duration = Duration::from_secs(20);
/// The host that vanishes.
const VICTIM: &str = "host-20";

/// What is lost, in percent, and by which factor the time to see a crash may differ between hosts and simulator.
///
/// The simulator loses messages, while TCP sends lost packets again and is late instead. So real hosts see a crash later,
/// and fewer of their exchanges fail: their traffic lies between the simulated one without loss and that with it.
const LOSSES: [(u8, f64); 2] = [(0, 2.0), (30, 4.5)];
/// By this factor, real traffic may lie outside that range.
const BYTES_FACTOR: f64 = 2.0;

pub(super) fn twenty_hosts() -> Setup {
    Setup { hosts: 20, ..slow::usual_interval() }
}

pub(super) fn as_simulated(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let least_bytes = simulate(0)?.quiet_bytes_per_node_per_s / BYTES_FACTOR;
    for (percent, factor) in LOSSES {
        let loss = Rule::Loss { percent };
        if percent > 0 {
            cluster.break_network(&format!("{percent} % of all packets are lost"), &[loss])?;
        }
        interrupt::sleep(SETTLING)?;
        let before = bytes_sent(cluster)?;
        interrupt::sleep(COUNTED)?;
        let bytes = (bytes_sent(cluster)? - before) / COUNTED.as_secs_f64() / f64::from(twenty_hosts().hosts);

        let rules = [Rule::Blackhole(VICTIM), loss];
        cluster.break_network(&format!("{VICTIM} vanishes"), &rules[..if percent > 0 { 2 } else { 1 }])?;
        let vanished = Instant::now();
        cluster.holds_dead(&cluster.others(&[VICTIM]), &[VICTIM], vanished + SOON)?;
        let seen = vanished.elapsed().as_secs_f64();
        cluster.heal()?;
        cluster.everyone_is_live()?;

        let report = simulate(percent)?;
        let (traffic, time) = (report.quiet_bytes_per_node_per_s, report.detection_s.max);
        for (what, real, simulated, allowed) in [
            ("bytes a second and node", bytes, traffic, least_bytes..=traffic * BYTES_FACTOR),
            ("seconds until all see the crash", seen, time, time / factor..=time * factor),
        ] {
            cluster.tell(format_args!("{percent} % loss: {real:.1} {what}, {simulated:.1} simulated"));
            ensure!(allowed.contains(&real), "{real:.1} {what} are not within {allowed:.1?}");
        }
    }
    Ok(())
}

/// By all agents together, since their start.
fn bytes_sent(cluster: &Cluster<'_>) -> Result<f64> {
    let hosts = cluster.others(&[]);
    hosts.into_iter().map(|name| agent::metric(cluster.host(name)?, "tidings_bytes_total{direction=\"sent\"}")).sum()
}

fn simulate(percent: u8) -> Result<Report> {
    let scenario: Scenario = serde_json::from_value(json!({
        "name": "twenty hosts, one of which vanishes",
        "nodes": twenty_hosts().hosts,
        "for": "60s",
        "formed": true,
        "link": {"loss": f64::from(percent) / 100.0, "latency": "0ms..1ms"},
        "workload": {"keys": 1},
        "fault": [{"at": "40s", "who": "1", "kind": "crash", "power": true}],
    }))?;
    tidings_sim::run(&scenario.speaking(Dialect::Tidings)).context("the simulation")
}
