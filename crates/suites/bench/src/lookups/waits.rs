//! Measures whether waits for copies wake each other.

use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::meter::{Meter, Usage};
use super::tidings::{Cluster, TIMEOUT};
use super::{Subject as _, Writers, check_size, name, virtual_time};

const COPIES: usize = 2;

/// Returns the cost of `waits` tasks of one node, each of which writes and waits for two copies, among `members` writers.
///
/// The tasks start within a second. The node is cut off for two, so that all of them wait at once.
///
/// # Errors
/// Fails if the size is out of range, the cluster does not form, or a wait fails.
pub fn waits_for_copies(members: usize, waits: u32) -> Result<Usage> {
    check_size(members, COPIES + 1)?;

    virtual_time()?.block_on(async {
        let mut cluster = Cluster::start(members).await?;
        let meter = Meter::default();
        let mut tasks = JoinSet::new();
        for number in 0..waits {
            let (node, _) = cluster.nodes[0].clone();
            let wait = meter.clone().run(async move {
                let version = node.set("checkpoint", number)?;
                anyhow::Ok(node.wait_for_copies(version, COPIES, TIMEOUT).await?)
            });
            tasks.spawn(async move {
                sleep(Duration::from_secs(1) * number / waits).await;
                wait.await
            });
        }

        let mut writers = Writers::new(members);
        cluster.network.partition([name(0)], (1..members).map(name));
        writers.run(&mut cluster, 2).await?;
        cluster.network.heal();

        while !tasks.is_empty() {
            match tasks.try_join_next() {
                Some(result) => result??,
                None => writers.step(&mut cluster).await?,
            }
        }
        Ok(meter.take())
    })
}
