//! Agents that a supervisor starts again at once, after a clean stop or a kill.

use std::time::Duration;

use anyhow::{Result, ensure};
use tidings_harness::interrupt;

use crate::linux::cluster::{Cluster, SOON};
use crate::linux::view::View;

/// The leaves go on until so many reports of them have been checked.
const REPORTS: usize = 250;

/// The time between two restarts, so that no member is still joining when the next one stops.
const REST: Duration = Duration::from_secs(2);

const KILL_KNOWN_WITHIN: Duration = Duration::from_secs(1);

pub(super) fn after_leaves(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let hosts = cluster.all_hosts();
    let leaves = REPORTS.div_ceil(hosts.len() - 1);

    // The first host is the seed.
    for (name, gap_ms) in hosts[1..].iter().cycle().zip([0, 100].into_iter().cycle()).take(leaves) {
        interrupt::sleep(REST)?;
        let before = reports_of_leave(cluster, name)?;
        cluster.leave(name)?;
        interrupt::sleep(Duration::from_millis(gap_ms))?;
        restart(cluster, name, SOON)?;

        let after = reports_of_leave(cluster, name)?;
        let missing = before.iter().zip(&after).filter(|(before, after)| before == after).count();
        ensure!(missing == 0, "{missing} agents have not logged that {name} left");
    }
    cluster.tell(format_args!("all {} reports were of a leave", leaves * (hosts.len() - 1)));
    cluster.nobody_was_declared_dead()
}

pub(super) fn after_kills(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    cluster.live_together_for(Duration::from_secs(20))?;

    for name in &cluster.all_hosts()[1..6] {
        interrupt::sleep(REST)?;
        cluster.kill(name)?;
        restart(cluster, name, KILL_KNOWN_WITHIN)?;
        let reports: usize = reports_of_leave(cluster, name)?.iter().sum();
        ensure!(reports == 0, "the kill of {name} was logged as a leave");
    }
    Ok(())
}

/// Starts an agent, and waits until all others have the key of its new process.
fn restart(cluster: &mut Cluster<'_>, name: &str, within: Duration) -> Result<()> {
    cluster.start_agent(name)?;
    let generation = cluster.generation_id(name)?;
    let is_known = |view: &View| {
        view.member(name).is_some_and(|member| member.generation_id == generation) && view.reads(name, "host", name)
    };
    cluster.until(&format!("the new {name} is known everywhere"), &cluster.others(&[name]), within, is_known)
}

/// Counts the lines that say that `name` left, for each of the other agents.
///
/// One leave can take two lines, because the line that sums up a burst quotes one of its events.
fn reports_of_leave(cluster: &Cluster<'_>, name: &str) -> Result<Vec<usize>> {
    let text = format!(" {name} left");
    cluster.others(&[name]).iter().map(|other| cluster.log_lines_with(other, &text)).collect()
}
