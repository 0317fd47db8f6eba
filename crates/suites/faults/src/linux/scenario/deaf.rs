//! A member that keeps sending, but hears nothing.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_harness::interrupt;

use crate::linux::cluster::{Cluster, SOON};
use crate::linux::fault::Rule;
use crate::linux::view::Liveness;

const DEAF: &str = "host-7";
const DEAF_FOR: Duration = Duration::from_secs(40);
const DEAD_WITHIN: Duration = Duration::from_secs(8);
const BACK_WITHIN: Duration = Duration::from_secs(3);

pub(super) fn dies_once(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(Duration::from_secs(20))?;

    cluster.break_network(&format!("all packets to {DEAF} are dropped"), &[Rule::Deaf(DEAF)])?;
    let began = Instant::now();
    let mut listed_until = Duration::ZERO;
    while began.elapsed() < DEAF_FOR {
        let is_listed = !cluster.all_list_dead(&cluster.others(&[DEAF]), 1)?;
        interrupt::sleep(Duration::from_millis(if is_listed { 100 } else { 1_000 }))?;
        if is_listed {
            listed_until = began.elapsed();
        }
    }

    cluster.heal()?;
    let healed = Instant::now();
    let others = cluster.others(&[DEAF]);
    cluster.until(&format!("{DEAF} is back"), &others, SOON, |view| view.holds(DEAF, Liveness::Live))?;
    let back_after = healed.elapsed();

    let mut most_deaths = 0;
    for name in &others {
        most_deaths = most_deaths.max(cluster.deaths_told_by(name)?.len());
    }
    cluster.tell(format_args!(
        "{DEAF} was listed until {listed_until:.1?}, and back after {back_after:.1?}; most deaths in one log: {most_deaths}"
    ));
    ensure!(listed_until <= DEAD_WITHIN, "{DEAF} was listed until {listed_until:.1?}, allowed: {DEAD_WITHIN:?}");
    ensure!(most_deaths == 1, "an agent logged {most_deaths} deaths, expected one");
    ensure!(back_after <= BACK_WITHIN, "{DEAF} was back after {back_after:.1?}, allowed: {BACK_WITHIN:?}");
    cluster.logs_tell_of_deaths(&others, &[DEAF])?;
    cluster.everyone_is_live()
}
