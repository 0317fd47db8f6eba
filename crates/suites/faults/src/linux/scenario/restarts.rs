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
        let missing = leave_and_restart(cluster, name, Duration::from_millis(gap_ms))?;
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
        kill_and_restart(cluster, name, KILL_KNOWN_WITHIN)?;
    }
    Ok(())
}

/// Each agent's last write is too long for news, so that its farewell cannot travel with it.
pub(super) fn after_long_writes(cluster: &mut Cluster<'_>) -> Result<()> {
    cluster.everyone_is_live()?;
    let hosts = cluster.all_hosts();
    let (killed, leaving) = hosts[1..].split_at(5);
    let values = [700, 1_500, 4_096].map(|len| "x".repeat(len));

    let mut reports = 0;
    let mut missing = 0;
    for (name, value) in leaving.iter().chain(leaving).zip(values.iter().cycle()) {
        interrupt::sleep(REST)?;
        cluster.set(name, "last", value)?;
        missing += leave_and_restart(cluster, name, Duration::ZERO)?;
        reports += hosts.len() - 1;
    }
    ensure!(missing == 0, "{missing} of {reports} reports were not of a leave");
    cluster.tell(format_args!("all {reports} reports were of a leave"));
    cluster.nobody_was_declared_dead()?;

    for (name, value) in killed.iter().zip(values.iter().cycle()) {
        interrupt::sleep(REST)?;
        cluster.set(name, "last", value)?;
        kill_and_restart(cluster, name, SOON)?;
    }
    cluster.tell(format_args!("none of {} kills was logged as a leave", killed.len()));
    Ok(())
}

/// Returns how many of the other agents have not logged the leave.
fn leave_and_restart(cluster: &mut Cluster<'_>, name: &str, gap: Duration) -> Result<usize> {
    let before = reports_of_leave(cluster, name)?;
    cluster.leave(name)?;
    interrupt::sleep(gap)?;
    restart(cluster, name, SOON)?;

    let after = reports_of_leave(cluster, name)?;
    Ok(before.iter().zip(&after).filter(|(before, after)| before == after).count())
}

/// Fails if any agent has ever logged that `name` left.
fn kill_and_restart(cluster: &mut Cluster<'_>, name: &str, within: Duration) -> Result<()> {
    cluster.kill(name)?;
    restart(cluster, name, within)?;

    let reports: usize = reports_of_leave(cluster, name)?.iter().sum();
    ensure!(reports == 0, "the kill of {name} was logged as a leave");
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
