//! Reads the live members, and their values of one key.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::internal::compact;
use tidings_core::{Instant, Liveness, Member, Node, NodeId, Snapshot};

use crate::node::stale::Stale;

/// The live members, including suspects.
pub(crate) fn live(snapshot: &Snapshot) -> impl Iterator<Item = &Member> {
    snapshot.members.iter().filter(|member| matches!(member.liveness, Liveness::Live | Liveness::Suspect))
}

/// Returns the values of `key` at those of the stale members that are live.
pub(crate) fn live_values(node: &Node, now: Instant, stale: &Stale, key: &str) -> BTreeMap<NodeId, Arc<str>> {
    match stale {
        Stale::Members(ids) => {
            compact::collect(ids.iter().filter_map(|id| live_value(&node.member(now, id.name())?, key)))
        }
        Stale::Everyone | Stale::Closed => {
            compact::collect(node.snapshot(now).members.iter().filter_map(|member| live_value(member, key)))
        }
    }
}

pub(crate) fn live_value(member: &Member, key: &str) -> Option<(NodeId, Arc<str>)> {
    let value = member.state.get_versioned(key).filter(|value| value.is_readable())?;
    member.is_live().then(|| (member.id.clone(), Arc::clone(&value.value)))
}
