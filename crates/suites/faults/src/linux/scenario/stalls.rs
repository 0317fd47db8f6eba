//! A host vanishes while all survivors keep stalling, as when a job blocks the runtime of each instance.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tidings_harness::interrupt;

use super::slow::Stop;
use crate::linux::agent;
use crate::linux::cluster::Cluster;
use crate::linux::view::Liveness;

const SURVIVORS: [&str; 2] = ["host-1", "host-2"];
const VANISHED: &str = "host-3";
/// How much later the second survivor begins to stall.
const STAGGER: Duration = Duration::from_secs(3);
/// How long the stalls have gone on when the host vanishes.
const LEAD: Duration = Duration::from_secs(15);
/// How long the scenario waits for the verdicts, so that it can tell a late one from none.
const WATCHED: Duration = Duration::from_secs(90);

/// The seconds for which a survivor is stopped, and then runs. The list repeats.
type Pattern = [(u64, u64)];

pub(super) fn short(cluster: &mut Cluster<'_>) -> Result<()> {
    play(cluster, &[(2, 4)], Duration::from_secs(40))
}

pub(super) fn long(cluster: &mut Cluster<'_>) -> Result<()> {
    play(cluster, &[(10, 5), (4, 2), (8, 4), (6, 3)], Duration::from_secs(60))
}

fn play(cluster: &mut Cluster<'_>, pattern: &Pattern, allowed: Duration) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(Duration::from_secs(20))?;

    let took = time_to_verdicts(cluster, pattern)?;
    for name in SURVIVORS {
        cluster.tell(format_args!("{name} logged these deaths: {:?}", cluster.deaths_told_by(name)?));
    }
    let took = took.with_context(|| format!("{VANISHED} is still listed after {WATCHED:?}, allowed: {allowed:?}"))?;
    cluster.tell(format_args!("{VANISHED} was dead at both survivors after {took:.1?}"));
    ensure!(took <= allowed, "the verdicts took {took:.1?}, allowed: {allowed:?}");
    cluster.holds_live(&SURVIVORS, &SURVIVORS, WATCHED)
}

/// Stalls the survivors, unplugs the host, and returns how long it took until both listed it as dead.
fn time_to_verdicts(cluster: &Cluster<'_>, pattern: &Pattern) -> Result<Option<Duration>> {
    let began = Instant::now();
    let mut vanished_at = None;
    let mut stops = [None, None];
    let mut has_verdict = [false; 2];

    while began.elapsed() < LEAD + WATCHED {
        if vanished_at.is_none() && began.elapsed() >= LEAD {
            cluster.unplug(VANISHED)?;
            vanished_at = Some(Instant::now());
        }

        for (index, delay) in [Duration::ZERO, STAGGER].into_iter().enumerate() {
            let name = SURVIVORS[index];
            let should_stall = began.elapsed().checked_sub(delay).is_some_and(|time| is_stalled(pattern, time));
            match stops[index].take() {
                None if should_stall => stops[index] = Some(Stop::of(cluster, name)?),
                None => has_verdict[index] = agent::view(cluster.host(name)?)?.holds(VANISHED, Liveness::Dead),
                Some(stop) if should_stall => stops[index] = Some(stop),
                Some(stop) => _ = stop.end()?,
            }
        }

        if has_verdict == [true; 2] {
            return Ok(Some(vanished_at.context("the host was declared dead before it vanished")?.elapsed()));
        }
        interrupt::sleep(Duration::from_millis(100))?;
    }
    Ok(None)
}

fn is_stalled(pattern: &Pattern, time: Duration) -> bool {
    let mut second = time.as_secs();
    for &(stopped, running) in pattern.iter().cycle() {
        if second < stopped + running {
            return second < stopped;
        }
        second -= stopped + running;
    }
    false
}
