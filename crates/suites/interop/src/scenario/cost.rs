//! Measures the extra bytes and exchanges that tidings nodes cause aiocluster nodes, in steady state and with a dead
//! owner.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};
use tokio::time::sleep;

use crate::member::{Kind, Member};
use crate::mixed_cluster::{MixedCluster, Setup};
use crate::view::Detail;

use super::large;

const NEWS: Duration = Duration::from_secs(10);
const DEATH: Duration = Duration::from_secs(40);

/// How long to wait for in-flight updates once all members are live.
const SETTLING: Duration = Duration::from_secs(5);

/// Long enough that chance evens out: some hundred exchanges at each node.
const MEASUREMENT: Duration = Duration::from_secs(12);

/// The allowed factor in bytes, since tidings' digest entries have more fields than aiocluster's.
const BYTES_ALLOWED: f64 = 1.25;
const EXCHANGES_ALLOWED: f64 = 1.15;

/// The mean traffic of an aiocluster node per round. It is not per second, because a busy machine runs fewer rounds.
struct Cost {
    bytes: f64,
    exchanges: f64,
}

/// Returns a setup of five aiocluster nodes, which five tidings nodes join, or five more aiocluster nodes for
/// comparison.
pub(super) fn setup() -> Setup {
    Setup { python: 5, ours: 0, ..Setup::default() }
}

pub(super) async fn steady(cluster: &mut MixedCluster) -> Result<()> {
    let beside_ours = with_five_more(cluster, Kind::Ours).await?;
    let mut other = cluster.start_another(&setup()).await?;
    let among_its_own = with_five_more(&mut other, Kind::Python).await?;
    beside_ours.compare(&among_its_own)
}

pub(super) async fn dead_owner(cluster: &mut MixedCluster) -> Result<()> {
    large::an_owner_dies_and_leaves_holes(cluster).await?;
    let beside_ours = with_five_more(cluster, Kind::Ours).await?;
    let mut other = cluster.start_another(&setup()).await?;
    large::an_owner_dies_and_leaves_holes(&mut other).await?;
    let among_its_own = with_five_more(&mut other, Kind::Python).await?;
    beside_ours.compare(&among_its_own)
}

async fn with_five_more(cluster: &mut MixedCluster, kind: Kind) -> Result<Cost> {
    for number in 1..=5 {
        let spec = cluster.new_spec(kind, &format!("further-{number}"))?;
        cluster.join(spec).await?;
    }
    let keys: BTreeMap<String, String> =
        (0..20).map(|n| (format!("key {n}"), "a value of some length".to_owned())).collect();
    for member in cluster.members() {
        member.set_many(&keys).await?;
    }
    let members = cluster.node_ids();
    cluster
        .wait("all members see each other as live", DEATH)
        .counting_keys()
        .until(|view| view.live == members)
        .await?;
    // A Python newcomer keeps a hole for good if a dead owner's keys fill the packet that brings these (defect 1).
    let has_all = |key_count, max_version| match kind {
        Kind::Ours => key_count == 20,
        Kind::Python => max_version == 20,
    };
    cluster
        .wait("20 keys of each are everywhere", NEWS)
        .counting_keys()
        .until(|view| {
            members
                .iter()
                .all(|id| view.replica(id.name()).is_some_and(|held| has_all(held.key_count, held.max_version)))
        })
        .await?;
    sleep(SETTLING).await;

    let cost = average(cluster).await?;
    cluster.tell(format_args!("with five more of {kind:?}: {cost} at each of the five aiocluster nodes"));
    Ok(cost)
}

/// Measures the mean cost per round of the five original aiocluster nodes.
async fn average(cluster: &MixedCluster) -> Result<Cost> {
    let (before, rounds_before) = (totals(cluster).await?, rounds(cluster).await?);
    sleep(MEASUREMENT).await;
    let (after, rounds_after) = (totals(cluster).await?, rounds(cluster).await?);
    let each = |before: u64, after: u64| (after - before) as f64 / (rounds_after - rounds_before) / 5.0;
    Ok(Cost { bytes: each(before.0, after.0), exchanges: each(before.1, after.1) })
}

/// Returns the total bytes and exchanges of the five original aiocluster nodes, in both directions.
async fn totals(cluster: &MixedCluster) -> Result<(u64, u64)> {
    let mut totals = (0, 0);
    for number in 1..=5 {
        let stats = cluster.python(&format!("py-{number}"))?.stats().await?;
        totals.0 += stats.bytes_sent + stats.bytes_received;
        totals.1 += stats.sent_of("syn") + stats.received_of("syn");
    }
    Ok(totals)
}

/// Returns the mean number of rounds per member, from the heartbeats. A tidings node raises its heartbeat once per
/// round; an aiocluster node also does so for each exchange that it accepts.
async fn rounds(cluster: &MixedCluster) -> Result<f64> {
    let (mut rounds, mut members) = (0, 0.0);
    for member in cluster.members() {
        let view = member.view(Detail::KeyCounts).await?;
        rounds += view.replicas.get(&view.node_id).map_or(0, |replica| replica.heartbeat);
        if let Member::Python(peer) = member {
            rounds -= peer.stats().await?.received_of("syn");
        }
        members += 1.0;
    }
    Ok(rounds as f64 / members)
}

impl Cost {
    fn compare(&self, among_its_own: &Cost) -> Result<()> {
        ensure!(self.bytes < among_its_own.bytes * BYTES_ALLOWED, "too many bytes: {self}, against {among_its_own}");
        ensure!(
            self.exchanges < among_its_own.exchanges * EXCHANGES_ALLOWED,
            "too many exchanges: {self}, against {among_its_own}"
        );
        Ok(())
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.0} bytes and {:.1} exchanges a round", self.bytes, self.exchanges)
    }
}
