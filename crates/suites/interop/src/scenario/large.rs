//! Scenarios with more updates than fit in a packet. aiocluster truncates a delta but claims that it is complete, so
//! other aiocluster nodes stop asking and relay copies with holes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep;

use crate::member::Kind;
use crate::mixed_cluster::{MixedCluster, Setup};
use crate::view::{Detail, Replica};

const NEWS: Duration = Duration::from_secs(20);

/// How long to wait for in-flight exchanges to finish.
const SETTLING: Duration = Duration::from_secs(2);

const KEYS: usize = 5_000;

/// The deadline for all keys to arrive. A tidings owner sends aiocluster nodes only a few hundred versions per round.
const ALL_NEWS: Duration = Duration::from_secs(60);

pub(super) fn ten_members() -> Setup {
    Setup { python: 5, ours: 5, ..Setup::default() }
}

/// Returns a setup of four aiocluster nodes and two tidings nodes. The scenario adds the owner and two more tidings
/// nodes.
pub(super) fn relays() -> Setup {
    Setup { python: 4, ours: 2, ..Setup::default() }
}

/// Checks that tidings nodes get all keys of an aiocluster owner, even late ones that first learn them, with holes,
/// from a relay.
pub(super) async fn python_owner(cluster: &mut MixedCluster) -> Result<()> {
    let mut truth = holes_at_the_relays(cluster).await?;
    for name in ["ours-late-1", "ours-late-2"] {
        let mut spec = cluster.new_spec(Kind::Ours, name)?;
        spec.seeds = vec![cluster.python("py-1")?.node_id().gossip_advertise_addr().clone()];
        cluster.join(spec).await?;
    }

    let owner = cluster.python("py-owner")?;
    for number in 0..100 {
        let (key, value) = (format!("later still {number:03}"), format!("written in step {number}"));
        owner.set(&key, &value).await?;
        truth.insert(key, value);
        sleep(Duration::from_millis(50)).await;
    }
    let result = cluster
        .wait("every tidings node has all the owner's keys", ALL_NEWS)
        .among(Kind::Ours)
        .until(|view| view.replica("py-owner").is_some_and(|replica| missing(&truth, replica) == 0))
        .await;
    tell_what_is_missing(cluster, "py-owner", &truth).await?;
    result
}

/// Crashes an aiocluster owner whose keys the other members hold with holes, which nobody can then fill.
pub(super) async fn an_owner_dies_and_leaves_holes(cluster: &mut MixedCluster) -> Result<()> {
    let truth = holes_at_the_relays(cluster).await?;
    tell_what_is_missing(cluster, "py-owner", &truth).await?;
    cluster.crash("py-owner").await?;
    let survivors = cluster.node_ids();
    cluster
        .wait("all others see the owner as dead", Duration::from_secs(40))
        .counting_keys()
        .until(|view| view.live == survivors)
        .await
}

/// Has an aiocluster owner set 5,000 keys and, once every aiocluster node believes that it has them, 300 more that
/// reach them all. Returns all the keys.
async fn holes_at_the_relays(cluster: &mut MixedCluster) -> Result<BTreeMap<String, String>> {
    let mut spec = cluster.new_spec(Kind::Python, "py-owner")?;
    // Lower the owner's limit: a delta at the usual one makes the packet too large for other aiocluster nodes.
    spec.max_payload_bytes = 60_000;
    cluster.join(spec).await?;
    cluster.everyone_is_live().await?;

    let owner = cluster.python("py-owner")?;
    let mut truth = pairs("item", KEYS);
    owner.set_many(&truth).await?;
    cluster.tell(format_args!("py-owner sets {KEYS} keys, {} bytes", bytes_of(&truth)));
    cluster
        .wait("every aiocluster node believes that it has them", NEWS)
        .among(Kind::Python)
        .counting_keys()
        .until(|view| view.replica("py-owner").is_some_and(|replica| replica.max_version >= KEYS as u64))
        .await?;
    // An exchange still in flight would carry the first keys with the version of the next ones, and so hide those.
    sleep(SETTLING).await;

    let further = pairs("further item", 300);
    owner.set_many(&further).await?;
    cluster
        .wait("300 further ones are at every aiocluster node", NEWS)
        .among(Kind::Python)
        .until(|view| view.replica("py-owner").is_some_and(|replica| missing(&further, replica) == 0))
        .await?;
    truth.extend(further);
    Ok(truth)
}

pub(super) async fn our_owner(cluster: &mut MixedCluster) -> Result<()> {
    cluster.everyone_is_live().await?;
    let truth = pairs("item", KEYS);
    cluster.member("ours-2")?.set_many(&truth).await?;
    cluster.tell(format_args!("ours-2 sets {KEYS} keys, {} bytes", bytes_of(&truth)));

    let counted = cluster
        .wait(format!("{KEYS} keys of ours-2 are everywhere"), ALL_NEWS)
        .counting_keys()
        .until(|view| view.replica("ours-2").is_some_and(|replica| replica.key_count >= KEYS))
        .await;
    tell_what_is_missing(cluster, "ours-2", &truth).await?;
    counted?;
    cluster
        .until("each with its value", Duration::from_secs(5), |view| {
            view.replica("ours-2").is_some_and(|replica| missing(&truth, replica) == 0)
        })
        .await
}

/// Returns `count` key-values of about 80 bytes each.
fn pairs(name: &str, count: usize) -> BTreeMap<String, String> {
    (0..count).map(|number| (format!("{name}/{number:05}"), format!("{number:064}"))).collect()
}

fn bytes_of(pairs: &BTreeMap<String, String>) -> usize {
    pairs.iter().map(|(key, value)| key.len() + value.len()).sum()
}

pub(super) fn missing(truth: &BTreeMap<String, String>, replica: &Replica) -> usize {
    let is_held = |key: &String, value: &String| replica.keys.get(key).is_some_and(|held| held.value == *value);
    truth.iter().filter(|(key, value)| !is_held(key, value)).count()
}

/// Prints how many of the owner's keys each member lacks. aiocluster nodes may lack some for good, which is not a
/// failure.
pub(super) async fn tell_what_is_missing(
    cluster: &MixedCluster,
    owner: &str,
    truth: &BTreeMap<String, String>,
) -> Result<()> {
    let mut told = Vec::new();
    for member in cluster.members() {
        let view = member.view(Detail::KeyValues).await?;
        let missing = view.replica(owner).map_or(truth.len(), |replica| missing(truth, replica));
        told.push(format!("{} {missing}", view.node_id.name()));
    }
    cluster.tell(format_args!("keys of {owner} missing at: {}", told.join(", ")));
    Ok(())
}
