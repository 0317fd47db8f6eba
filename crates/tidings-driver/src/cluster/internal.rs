//! Calls on a node that only the other crates of tidings use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::internal::{RememberedMember, lifetimes_left, seeks_cluster};
use tidings_core::{Member, NodeId, Outcome};

use super::WriteError;
use crate::cluster::Cluster;
use crate::group::Group;
use crate::group::selector::Selector;
use crate::identity::Identity;
use crate::node::refusals::RefusedName;
use crate::notices::Notice;

/// The present problems with the node's address and certificates.
#[must_use]
pub fn notices<R>(cluster: &Cluster<R>) -> Vec<Notice> {
    cluster.shared().notices.all()
}

/// The node's present address, seeds and credentials.
#[must_use]
pub fn identity<R>(cluster: &Cluster<R>) -> Identity {
    let shared = cluster.shared();
    let (own, seeds) = shared.read(|node, _| (node.id().gossip_advertise_addr().clone(), node.seeds().to_vec()));
    Identity::new(&own, &seeds, shared.seed_port, &shared.protection)
}

/// The names under which nodes are being refused, because another certificate used them first.
#[must_use]
pub fn refused_names<R>(cluster: &Cluster<R>) -> Vec<RefusedName> {
    cluster.shared().refused_names()
}

/// Whether this node has a key, and cannot tell yet whether the peers that share it are its cluster.
#[must_use]
pub fn may_have_outdated_key<R>(cluster: &Cluster<R>) -> bool {
    cluster.shared().protection.key().is_some() && cluster.shared().read(|node, _| seeks_cluster(node))
}

/// Completes after `time` on the node's clock. It works on any thread, and even if the node's runtime hangs.
pub async fn sleep<R>(cluster: &Cluster<R>, time: Duration) {
    let shared = cluster.shared();
    shared.sleep_until(shared.clock.after(time)).await;
}

/// The own keys that were set for a time, each with what is left of that. Other members do not know it.
#[must_use]
pub fn own_lifetimes<R>(cluster: &Cluster<R>) -> BTreeMap<String, Duration> {
    cluster.shared().read(|node, now| lifetimes_left(node, now).map(|(key, left)| (key.to_owned(), left)).collect())
}

/// Why TCP to a member fails whatever the size of the packets, if it does.
#[must_use]
pub fn tcp_failure<R>(cluster: &Cluster<R>, name: &str) -> Option<Outcome> {
    cluster.shared().tcp_failure(name)
}

/// The members of whose latest processes the first keys are known to be missing. What these lack, they may yet have.
#[must_use]
pub fn lacking_first_keys<R>(cluster: &Cluster<R>) -> BTreeSet<String> {
    cluster.shared().read_liveness(|node, liveness, now| liveness.lacking_first_keys(node, now))
}

/// The members of the previous run that have not answered, and are not listed as dead either. [`Cluster::forget`] takes an
/// id with such a member's name, or with its address as the name if it has no id.
#[must_use]
pub fn missing_members<R>(cluster: &Cluster<R>) -> Vec<RememberedMember> {
    cluster.shared().read(|node, now| node.missing_members(now))
}

/// Whether [`Cluster::wait_for_ended_members`] would return at once. Each new member ends that until it has been asked.
#[must_use]
pub fn has_fetched_ended<R>(cluster: &Cluster<R>) -> bool {
    cluster.shared().read(|node, _| node.has_fetched_ended())
}

/// Whether a member of the previous run is not listed, even if it may still answer.
#[must_use]
pub fn misses_members<R>(cluster: &Cluster<R>) -> bool {
    cluster.shared().read(|node, _| node.misses_members())
}

/// Whether members may be running where this node cannot reach them, and outnumber those that it reaches.
#[must_use]
pub fn may_be_cut_off<R>(cluster: &Cluster<R>) -> bool {
    cluster.shared().read(|node, _| node.may_be_cut_off())
}

/// Returns a test for whether a member had ended before this node learned of it. It does not keep the node running.
pub fn is_fetched<R>(cluster: &Cluster<R>) -> impl Fn(&NodeId) -> bool + Send + use<R> {
    let shared = Arc::clone(cluster.shared());
    move |id| shared.read(|node, _| node.is_fetched(id))
}

/// Like [`Cluster::forget`], but releases no name for another certificate. The core does both at once, so a member with a
/// certificate stays listed, and only its holds end. Does nothing to a live member.
pub fn dismiss<R>(cluster: &Cluster<R>, id: &NodeId) {
    // The name of a member that is only missing is bound to no certificate.
    if id.tls_name().is_none() || missing_members(cluster).iter().any(|missing| missing.id.as_ref() == Some(id)) {
        let _ = cluster.forget(id);
        return;
    }
    let shared = cluster.shared();
    shared.read_liveness(|node, liveness, _| liveness.dismiss(id, node));
    shared.bus.observers.mark_everyone();
}

/// Like `group(condition).keys(keys).ignore_other_keys().hold(hold)`, for a condition that requires one of the
/// `keys` that begin with `prefix`. Members that never had such a key cost the group nothing, since the node indexes
/// all keys under `prefix`. Unless it `shows_other_keys`, its lists keep only the `keys` current, and a `load` never
/// locks the node to fetch others. For tidings-services, which has a group for each service.
pub fn indexed_group<'a, R>(
    cluster: &Cluster<R>,
    prefix: &str,
    keys: impl IntoIterator<Item = &'a str>,
    shows_other_keys: bool,
    hold: Duration,
    condition: impl Fn(&Member) -> bool + Send + Sync + 'static,
) -> Group {
    let mut selector = Selector::new(condition);
    selector.add_keys(keys);
    selector.ignore_other_keys();
    selector.chosen.get_or_insert_default().indexed_prefix = Some(prefix.to_owned());
    selector.hides_other_keys = !shows_other_keys;
    selector.hold = hold;
    Group::new(cluster.shared(), &cluster.handle.groups, selector)
}

/// Publishes the agent's report on itself: see [`Node::publish_agent_report`](tidings_core::Node::publish_agent_report).
pub fn publish_agent_report<R>(cluster: &Cluster<R>, report: &str) -> Result<u64, WriteError> {
    cluster.unless_stopped(|node, now| node.publish_agent_report(now, report))
}

/// While `is_on`, senders of direct messages are told that the inbox is full. Other messages still arrive.
pub fn refuse_direct_messages<R>(cluster: &Cluster<R>, is_on: bool) {
    cluster.shared().with_node(|node, now| node.refuse_direct_messages(now, is_on));
}
