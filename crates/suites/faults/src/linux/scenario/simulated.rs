//! Checks that real agents match the simulator's predictions of traffic and crash detection time.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tidings_harness::interrupt;
use tidings_sim::Report;

use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::crashes;
use crate::linux::fault::Rule;
use crate::linux::scenario::slow;

/// How long to wait for the start-up traffic to subside.
const SETTLING: Duration = Duration::from_secs(20);
/// How long traffic is counted.
const COUNTED: Duration = Duration::from_secs(20);

/// The percentages of IP packets that are lost, each with the hosts that vanish in turn. At 30 %, about one detection in
/// 200 takes twice the usual time, so the median of three counts. No host vanishes twice: after a member has returned from
/// the dead, its peers wait 4 s longer before the next verdict.
const RUNS: [(u8, &[&str]); 2] = [(0, &["host-20"]), (30, &["host-19", "host-18", "host-17"])];
/// The same for a last run, which loses ARP too. Linux then holds datagrams for seconds, which the simulator does not
/// model, so this run is compared with nothing.
const RUN_WITH_FRAMES: (u8, &str) = (30, "host-16");
/// The factors by which a real run may differ from a simulated one. Detecting a single crash varies by a second by
/// chance.
const BYTES_FACTOR: f64 = 1.5;
const TIME_FACTOR: f64 = 2.0;

/// The simulated hosts are never CPU-starved, so other work on the machine must not starve these.
pub(super) fn twenty_hosts() -> Setup {
    Setup { hosts: 20, has_priority: true, ..slow::usual_interval() }
}

pub(super) fn as_simulated(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    for (percent, victims) in RUNS {
        let loss = (percent > 0).then_some(Rule::IpLoss { percent });
        let (bytes, seen) = observe(cluster, &format!("{percent} % of all IP packets"), loss.as_slice(), victims)?;
        let report = simulate(percent)?;
        let quiet = report.hosts.and_then(|hosts| hosts.before).context("the simulation has no quiet time")?;
        for (what, real, simulated, factor) in [
            ("bytes a second and node", bytes, quiet.wire_bytes_per_s, BYTES_FACTOR),
            ("seconds until all see the crash", seen, report.detection_s.max, TIME_FACTOR),
        ] {
            let allowed = simulated / factor..=simulated * factor;
            cluster.tell(format_args!("{percent} % loss: {real:.1} {what}, {simulated:.1} simulated"));
            ensure!(allowed.contains(&real), "{real:.1} {what} are not within {allowed:.1?}");
        }
    }

    let (percent, victim) = RUN_WITH_FRAMES;
    let (bytes, seen) = observe(cluster, &format!("{percent} % of all frames"), &[Rule::Loss { percent }], &[victim])?;
    cluster.tell(format_args!("{bytes:.1} bytes a second and node, and {seen:.1} seconds until all see the crash"));
    Ok(())
}

/// Returns the bytes that a host sends each second under `loss`, and the median of the seconds until all see that a victim
/// has vanished. Fails unless all see each soon, and list the victims again once the network is whole.
fn observe(cluster: &mut Cluster<'_>, lost: &str, loss: &[Rule<'_>], victims: &[&str]) -> Result<(f64, f64)> {
    cluster.break_network(&format!("{lost} are lost"), loss)?;
    interrupt::sleep(SETTLING)?;
    let [before, _] = crashes::sent(cluster)?;
    interrupt::sleep(COUNTED)?;
    let [after, _] = crashes::sent(cluster)?;
    let bytes = (after - before) as f64 / COUNTED.as_secs_f64() / f64::from(twenty_hosts().hosts);

    let (mut rules, mut times) = (loss.to_vec(), Vec::new());
    for (index, victim) in victims.iter().enumerate() {
        let gone = &victims[..=index];
        rules.insert(0, Rule::Blackhole(victim));
        cluster.break_network(&format!("{victim} vanishes"), &rules)?;
        let vanished = Instant::now();
        cluster.holds_dead(&cluster.others(gone), gone, vanished + SOON)?;
        times.push(vanished.elapsed());
    }
    times.sort();

    cluster.heal()?;
    cluster.everyone_is_live()?;
    Ok((bytes, times[times.len() / 2].as_secs_f64()))
}

fn simulate(percent: u8) -> Result<Report> {
    let setup: tidings_sim::Setup = serde_json::from_value(json!({
        "name": "twenty hosts, one of which vanishes",
        "nodes": twenty_hosts().hosts,
        "for": "80s",
        "protocol": {"dialect": "tidings"},
        "hosts": {},
        "formed": true,
        "link": {"loss": f64::from(percent) / 100.0, "latency": "0ms..1ms"},
        "workload": {"keys": 1},
        "fault": [{"at": "60s", "who": "1", "kind": "crash", "power": true}],
    }))?;
    setup.run().context("the simulation")
}
