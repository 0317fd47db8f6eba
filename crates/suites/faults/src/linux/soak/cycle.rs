//! One cycle of the soak test: the load and faults between two idle checks.

use anyhow::{Context as _, Result};
use tidings_harness::Attempt;

use super::cluster::Cluster;
use crate::linux::view::Liveness;

/// Each cycle's load continues until this many more watchers have received events.
const WATCHERS: usize = 200;

/// Runs one cycle: a crash, a restart, a leave, a pause and a key rotation, with writes and watchers throughout.
pub(super) fn play(cluster: &mut Cluster<'_>, number: usize) -> Result<()> {
    let enough = cluster.watchers().served() + WATCHERS;
    churn(cluster).context("replacing members")?;
    pause(cluster, number).context("pausing a member")?;
    cluster.change_key().context("changing the key")?;
    cluster.work_until(|cluster| {
        Ok(Attempt::done_if(cluster.watchers().served() >= enough, || "too few watchers have received events".into()))
    })
}

fn churn(cluster: &mut Cluster<'_>) -> Result<()> {
    // Kill a visitor permanently.
    drop(cluster.take_visitor());
    cluster.add_newcomer()?;

    // Kill a visitor and restart it under the same name.
    let number = cluster.take_visitor().number();
    cluster.add(number)?;

    cluster.take_visitor().leave()?;
    cluster.add_newcomer()
}

/// Stops one resident until another has declared it dead.
fn pause(cluster: &mut Cluster<'_>, turn: usize) -> Result<()> {
    let [paused, witness] = [turn, turn + 1].map(|turn| turn % cluster.residents().len());
    let name = cluster.residents()[paused].name();
    cluster.pause(paused, |cluster| {
        cluster.work_until(|cluster| {
            let view = cluster.residents()[witness].view()?;
            Ok(Attempt::done_if(!view.holds(&name, Liveness::Live), || format!("{name} is live for {}", view.name)))
        })
    })
}
