//! A scenario in which an agent leaves gracefully and comes back.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use rustix::process::Signal;

use crate::linux::cluster::{Cluster, SOON};
use crate::linux::view::Liveness;

pub(super) fn and_coming_back(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(Duration::from_secs(10))?;
    let before = cluster.generation_id("host-4")?;

    cluster.leave("host-4")?;
    let others = cluster.others(&[]);
    cluster.until("all others see host-4 as left", &others, SOON, |view| view.holds("host-4", Liveness::Left))?;
    // Within this time, any agent that missed the farewell would declare host-4 dead.
    cluster.hold("host-4 stays left at all others", cluster.time_to_death(), |view| {
        view.holds("host-4", Liveness::Left)
    })?;
    cluster.nobody_was_declared_dead()?;

    cluster.start_agent("host-4")?;
    cluster.tell("host-4 is started again");
    cluster.everyone_is_live()?;
    let after = cluster.generation_id("host-4")?;
    ensure!(after > before, "the generation went from {before} to {after}");
    cluster.until("all agents see the new generation of host-4", &cluster.others(&[]), SOON, |view| {
        view.member("host-4").is_some_and(|member| member.generation_id == after)
    })
}

pub(super) fn beside_a_silent_member(cluster: &mut Cluster<'_>) -> Result<()> {
    for is_paused in [true, false].repeat(4) {
        cluster.everyone_is_live()?;
        if is_paused {
            cluster.signal("host-6", Signal::STOP)?;
        } else {
            cluster.unplug("host-6")?;
        }
        let start = Instant::now();
        cluster.leave("host-4")?;
        ensure!(start.elapsed() <= Duration::from_secs(2), "the stop took {:?}", start.elapsed());
        if is_paused {
            cluster.signal("host-6", Signal::CONT)?;
        } else {
            cluster.plug_in("host-6")?;
        }
        cluster.start_agent("host-4")?;
    }
    Ok(())
}
