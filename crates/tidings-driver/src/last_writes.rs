//! Gives a node's last writes to a peer before the node stops, and names those that no peer has.

use std::time::Instant;

use futures_lite::future::{or, zip};
use tidings_core::Node;
use tidings_core::internal::shared_map::{WRITE_PREFIX, is_map_key, parse_published};
use tracing::warn;

use crate::map::SharedMap;
use crate::node::Shared;
use crate::node::milestones::Milestone;
use crate::runtime::Runtime;
use crate::runtime::deadline::by;

/// A warning names this many keys.
const MAX_NAMED: usize = 10;

/// Waits at most until `deadline` for a member to confirm all writes, and returns whether one has. The node must reject
/// writes by now, and keep gossiping.
pub(crate) async fn hand_over<R: Runtime>(shared: &Shared, map: Option<&SharedMap>, deadline: Instant) -> bool {
    let lifecycle = &shared.lifecycle;
    let (version, has_live_peer) = shared.read(|node, _| (node.version(), node.live_nodes().len() > 1));
    let has_notified = lifecycle.farewell.get().is_some_and(|farewell| farewell.notified > 0);
    let is_confirmed = || has_notified || version == 0 || shared.read(|node, _| node.copies(version) > 0);

    // A leave has had its own time for this.
    if has_live_peer && !lifecycle.leaving.is_raised() {
        let copied = async {
            if !is_confirmed() {
                shared.with_node(|node, now| node.ask_for_copies(now, version, 1));
                shared.reach(Milestone::Copies { count: 1, version }).await;
            }
        };
        // Not every write of a shared key finds room among the node's own keys.
        let merged = async {
            if let Some(map) = map {
                map.hand_over_writes().await;
            }
        };
        by::<R, _>(deadline, or(lifecycle.stopping.wait(), async { _ = zip(copied, merged).await })).await;
    }

    if !is_confirmed() && !lifecycle.stopping.is_raised() {
        warn_of_unconfirmed_writes(shared, "to wait longer, call wait_for_copies before stopping");
    }
    is_confirmed() && map.is_none_or(SharedMap::are_writes_handed_over)
}

/// Logs the keys whose last writes no live member has confirmed, unless the node is meant to be alone.
pub(crate) fn warn_of_unconfirmed_writes(shared: &Shared, advice: &str) {
    let keys = shared.read(|node, now| {
        let is_pending = node.unconfirmed_for(now).is_some() && node.replicated_version() < node.version();
        if is_pending { unconfirmed_keys(node, shared.protection.reserved_key()) } else { Vec::new() }
    });
    if keys.is_empty() {
        return;
    }

    let named = keys[..keys.len().min(MAX_NAMED)].join(", ");
    let more = if keys.len() > MAX_NAMED { format!(" and {} more", keys.len() - MAX_NAMED) } else { String::new() };
    warn!(
        parent: &shared.span,
        "the node stops, and no member has confirmed its last writes of {named}{more}, so they may be lost; {advice}"
    );
}

/// Returns the application's keys in quotes. `reserved` is a key that the node itself writes.
fn unconfirmed_keys(node: &Node, reserved: Option<&str>) -> Vec<String> {
    let Some(state) = node.node_state(node.id()) else { return Vec::new() };
    let unconfirmed = state.iter_all().filter(|(_, held)| node.copies(held.version) == 0);
    let described = unconfirmed.filter_map(|(key, held)| {
        if key.starts_with(WRITE_PREFIX) {
            return Some(format!("shared key {:?}", parse_published(&held.value)?.key));
        }
        let is_internal = is_map_key(key) || key.starts_with(tidings_core::RESERVED_PREFIX) || Some(key) == reserved;
        (!is_internal).then(|| format!("{key:?}"))
    });
    described.collect()
}
