//! A short cut of a link that has little room beyond the cluster's quiet traffic.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_harness::interrupt;

use crate::linux::cluster::Cluster;
use crate::linux::fault::Rule;
use crate::linux::trunk::Offered;
use crate::linux::{agent, trunk};

const KBITS: u32 = 64;
/// How long the traffic of forming takes to end, and how long the quiet traffic is then measured.
const SETTLING: Duration = Duration::from_secs(20);
const CUT: Duration = Duration::from_secs(5);
/// How long the cluster is watched after the cut. A relapse within this time counts.
const WATCHED: Duration = Duration::from_secs(150);
/// The time over which traffic is averaged.
const WINDOW: Duration = Duration::from_secs(5);

const RIGHT_WITHIN: Duration = Duration::from_secs(30);
const CALM_WITHIN: Duration = Duration::from_secs(50);

pub(super) fn short_cut<const QUEUE_MS: u32>(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(SETTLING)?;
    let network = cluster.network();
    trunk::pin_neighbours(network, network.hosts().iter().map(|host| (host, host.address())))?;
    trunk::install(network, network.hosts().len() / 2)?;
    trunk::limit(network, KBITS, QUEUE_MS)?;
    let quiet = offered_kbits(cluster, || interrupt::sleep(SETTLING))?;
    cluster.tell(format_args!("the quiet cluster uses {quiet:.1} of {KBITS} kbit/s in each direction"));
    ensure!(quiet > 0.0 && quiet < f64::from(KBITS) / 2.0, "expected some traffic, and less than half of the link");
    cluster.nobody_was_declared_dead()?;
    ensure!(!shows_congestion(cluster)?, "an agent is congested before the cut");

    cluster.break_network("the link is cut", &trunk::ENDS.map(Rule::Mute))?;
    interrupt::sleep(CUT)?;
    cluster.heal()?;

    let healed = Instant::now();
    let mut wrong_until = Duration::ZERO;
    let mut loud_until = Duration::ZERO;
    let mut was_shown = false;
    while healed.elapsed() < WATCHED {
        let offered = offered_kbits(cluster, || {
            let began = Instant::now();
            while began.elapsed() < WINDOW {
                let are_right = cluster.all_list_dead(&cluster.others(&[]), 0)?;
                interrupt::sleep(Duration::from_secs(1))?;
                if !are_right {
                    wrong_until = healed.elapsed();
                }
            }
            Ok(())
        })?;
        if offered >= 2.0 * quiet {
            loud_until = healed.elapsed();
            was_shown = was_shown || shows_congestion(cluster)?;
        }
        cluster.tell(format_args!("after {:.0?}: {offered:.0} kbit/s offered", healed.elapsed()));
    }

    let mut deaths = 0;
    for name in cluster.others(&[]) {
        deaths += agent::deaths(cluster.host(name)?)?.len();
    }
    cluster.tell(format_args!(
        "lists were wrong until {wrong_until:.0?}, and traffic was over twice the quiet level until {loud_until:.0?}; \
         {deaths} deaths were declared"
    ));
    ensure!(wrong_until <= RIGHT_WITHIN, "lists were wrong until {wrong_until:.1?}, allowed: {RIGHT_WITHIN:?}");
    ensure!(loud_until <= CALM_WITHIN, "traffic was high until {loud_until:.1?}, allowed: {CALM_WITHIN:?}");
    ensure!(was_shown, "no agent has shown congestion in its log, its metrics and its notices");
    cluster.everyone_is_live()
}

/// Returns whether one of the first agents says that it is congested, in all three ways.
fn shows_congestion(cluster: &Cluster<'_>) -> Result<bool> {
    for name in cluster.others(&[]).into_iter().take(5) {
        let host = cluster.host(name)?;
        if cluster.log_has(name, "this node is congested")?
            && agent::metric(host, "tidings_congested_seconds")? > 0.0
            && agent::metric(host, "tidings_throttled_seconds")? > 0.0
            && agent::notices(host)?.iter().any(|(code, _)| code == "congested")
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the kbit/s that are offered to the link during `wait`, as the mean of both directions.
fn offered_kbits(cluster: &Cluster<'_>, wait: impl FnOnce() -> Result<()>) -> Result<f64> {
    let both_ways = || anyhow::Ok(trunk::offered(cluster.network())?.iter().map(Offered::ip_bytes).sum::<u64>());
    let before = both_ways()?;
    let began = Instant::now();
    wait()?;
    let bytes = (both_ways()? - before) / 2;
    Ok(bytes as f64 * 8.0 / 1e3 / began.elapsed().as_secs_f64())
}
