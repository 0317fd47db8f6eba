//! A scenario that replaces an aiocluster cluster with tidings nodes one by one, while keys are written.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tidings_tokio::Dialect;

use crate::member::Kind;
use crate::mixed_cluster::{MixedCluster, Setup};

const NEWS: Duration = Duration::from_secs(15);
const NODES: usize = 5;

/// How long after the last aiocluster node a cluster switches to the native dialect.
const QUIET: Duration = Duration::from_secs(60);

pub(super) fn setup() -> Setup {
    Setup { python: NODES, ours: 0, ..Setup::default() }
}

/// Replaces each aiocluster node in turn. Every node writes a counter each 50 ms, and sets its keys again after its
/// restart.
pub(super) async fn rolling(cluster: &mut MixedCluster) -> Result<()> {
    let names: Vec<String> = (1..=NODES).map(|number| format!("py-{number}")).collect();
    let mut truth: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    for name in &names {
        let keys = [("role", "api"), ("home", name), ("counter", "0")];
        truth.insert(name.clone(), keys.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
        cluster.member(name)?.set_many(&truth[name]).await?;
    }
    cluster.everyone_is_live().await?;

    let mut count = 0;
    for name in &names {
        count = write_for_a_while(cluster, &mut truth, count).await?;
        let mut spec = cluster.stop_python(name).await?;
        spec.kind = Kind::Ours;
        spec.generation_id += 1;
        cluster.join(spec).await?;
        cluster.member(name)?.set_many(&truth[name]).await?;
        count = write_for_a_while(cluster, &mut truth, count).await?;
        cluster
            .until(&format!("{name} is one of ours; what each node wrote is everywhere"), NEWS, |view| {
                truth.iter().all(|(owner, keys)| keys.iter().all(|(key, value)| view.reads(owner, key, value)))
            })
            .await?;
        cluster.everyone_is_live().await?;
    }
    ensure!(cluster.python_peers().next().is_none(), "an aiocluster node is left");
    change_over(cluster, &mut truth, count, &names).await
}

/// Checks that all nodes switch to the native dialect during writes, and that none is declared dead.
async fn change_over(
    cluster: &MixedCluster,
    truth: &mut BTreeMap<String, BTreeMap<String, String>>,
    mut count: u32,
    names: &[String],
) -> Result<()> {
    let (began, mut deaths) = (Instant::now(), None);
    let all = |dialect: Dialect| -> Result<bool> {
        let peers = names.iter().map(|name| cluster.ours(name)).collect::<Result<Vec<_>>>()?;
        Ok(peers.iter().all(|peer| peer.cluster().dialect() == dialect))
    };
    let died =
        || -> Result<u64> { names.iter().map(|name| Ok(cluster.ours(name)?.cluster().stats().events.died)).sum() };
    ensure!(all(Dialect::Aiocluster)?, "the nodes switched dialect too soon after the last aiocluster node");
    while !all(Dialect::Tidings)? {
        count = write_for_a_while(cluster, truth, count).await?;
        // By then the last aiocluster node has been found dead.
        if began.elapsed() > QUIET / 2 {
            deaths.get_or_insert(died()?);
        }
        ensure!(began.elapsed() < 2 * QUIET, "some nodes still speak aiocluster's dialect");
    }
    cluster.tell(format_args!(
        "all speak tidings' dialect ({:.0} s after the last aiocluster node)",
        began.elapsed().as_secs_f64()
    ));
    write_for_a_while(cluster, truth, count).await?;
    cluster
        .until("what each node wrote is everywhere", NEWS, |view| {
            truth.iter().all(|(owner, keys)| keys.iter().all(|(key, value)| view.reads(owner, key, value)))
        })
        .await?;
    ensure!(deaths == Some(died()?), "a node was declared dead during the switch");
    cluster.everyone_is_live().await
}

async fn write_for_a_while(
    cluster: &MixedCluster,
    truth: &mut BTreeMap<String, BTreeMap<String, String>>,
    mut count: u32,
) -> Result<u32> {
    for _ in 0..20 {
        count += 1;
        for (name, keys) in &mut *truth {
            cluster.member(name)?.set("counter", &count.to_string()).await?;
            keys.insert("counter".to_owned(), count.to_string());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(count)
}
