//! Tracks whether a node that has joined holds the key-values that its first partner held.

use alloc::vec::Vec;

use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::members::Members;
use crate::status::snapshot::Liveness;

/// How far a node has caught up with its cluster.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum CatchUp {
    /// The node does not have the list of members yet.
    #[default]
    Joining,
    /// It got that list at `since`, and still has to reach these versions.
    Fetching {
        since: Instant,
        versions: Vec<(NodeId, u64)>,
    },
    Done,
}

impl CatchUp {
    /// Updates the state after an input. `has_joined` is whether the node has the list of members.
    pub(crate) fn follow(&mut self, now: Instant, members: &Members, config: &Config, has_joined: bool) {
        if has_joined && self.is_joining() {
            let behind = members.iter().filter(|(_, peer)| peer.heard_version > peer.complete_version);
            let versions = behind.map(|(id, peer)| (id.clone(), peer.heard_version)).collect();
            *self = CatchUp::Fetching { since: now, versions };
        }
        let CatchUp::Fetching { since, versions } = self else { return };
        let is_awaited = |(id, version): &(NodeId, u64)| {
            members.get(id).is_some_and(|peer| {
                // In aiocluster's dialect, a member counts as live only after some heartbeats.
                let may_be_live = !peer.was_live() && now < *since + config.max_interval();
                // The owner may have corrected a false report of its version.
                peer.complete_version < peer.heard_version.min(*version)
                    && (peer.liveness() == Liveness::Live || may_be_live)
            })
        };
        while versions.pop_if(|last| !is_awaited(last)).is_some() {}
        if versions.is_empty() {
            *self = CatchUp::Done;
        }
    }

    pub(crate) fn is_joining(&self) -> bool {
        matches!(self, CatchUp::Joining)
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self, CatchUp::Done)
    }
}
