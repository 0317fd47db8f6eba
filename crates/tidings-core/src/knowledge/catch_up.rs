//! Decides when a node is *synced*: when it holds the key-values that its cluster held when it joined.
//!
//! Only a synced member can say what that is. So a node seeks one, takes the versions in that member's table as its
//! goal, and fetches them. Nodes that find no synced member found a cluster, and take each other's versions instead.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::members::{Members, Peer};
use crate::status::snapshot::Liveness;

/// How long a node that is not synced waits for a member that may only be paused or cut off.
pub(crate) const GOAL_TIMEOUT: Duration = Duration::from_secs(60);

/// How far a node has caught up with its cluster.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct CatchUp {
    phase: Phase,
    /// Whether this node has no other node to join. It then calls itself synced in every phase.
    is_first: bool,
    pub(crate) lead: Option<Lead>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Phase {
    /// Synced members have shown their tables below `cursor`.
    Seeking {
        cursor: NodeHash,
    },
    /// The node has had its goal since `since`, and still has to reach these versions.
    Fetching {
        since: Instant,
        goal: Vec<(NodeId, u64)>,
    },
    Done,
}

/// The latest word of a synced member.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Lead {
    pub(crate) member: NodeHash,
    /// When that member sent a message as a synced one.
    pub(crate) seen: LastSeen,
}

impl CatchUp {
    pub(crate) fn new() -> CatchUp {
        CatchUp { phase: Phase::Seeking { cursor: NodeHash(0) }, is_first: false, lead: None }
    }

    /// Records whether this node has no other node to join, unless it has found its cluster already.
    pub(crate) fn set_first(&mut self, is_first: bool) {
        if self.seeks_goal() && self.lead.is_none() {
            self.is_first = is_first;
        }
    }

    /// Returns the hash from which this node still needs a synced member's table, or `None` if it has its goal.
    pub(crate) fn cursor(&self) -> Option<NodeHash> {
        match self.phase {
            Phase::Seeking { cursor } => Some(cursor),
            Phase::Fetching { .. } | Phase::Done => None,
        }
    }

    /// Records that synced members have shown their tables below `cursor`.
    pub(crate) fn advance(&mut self, cursor: NodeHash) {
        debug_assert!(self.seeks_goal());
        self.phase = Phase::Seeking { cursor };
    }

    /// Ends the search, and takes the versions that this node has heard of as its goal.
    pub(crate) fn set_goal(&mut self, now: Instant, members: &Members) {
        debug_assert!(self.seeks_goal());
        let mut goal = Vec::new();
        for (id, peer) in members.iter() {
            if peer.heard_version > peer.complete_version {
                goal.push((id.clone(), peer.heard_version));
            }
            // The synced member may already list a restart or a move that is still undecided here.
            if let Some(successor) = peer.likely_successor(id)
                && successor.heard_version() > 0
            {
                goal.push((successor.id().clone(), successor.heard_version()));
            }
        }
        self.phase = Phase::Fetching { since: now, goal };
    }

    /// Returns the owners whose key-values this node may still be waiting for.
    pub(crate) fn owners(&self) -> impl Iterator<Item = &NodeId> {
        let goal = if let Phase::Fetching { goal, .. } = &self.phase { goal.as_slice() } else { &[] };
        goal.iter().map(|(owner, _)| owner)
    }

    /// Drops from the goal what has arrived or cannot arrive any more, up to the first owner that is still worth
    /// waiting for. Once the goal is empty, this node is synced.
    pub(crate) fn follow(&mut self, now: Instant, members: &Members, config: &Config, is_isolated: bool) {
        let Phase::Fetching { since, goal } = &mut self.phase else { return };
        while let Some((owner, version)) = goal.last() {
            // An owner that has moved keeps its name and its key-values.
            if let Some((id, peer)) = members.current_run(owner.name()).and_then(|id| members.get_full(id)) {
                let awaits_name = peer.likely_successor(id).is_some_and(|successor| successor.id() == owner);
                if awaits_name && now < *since + GOAL_TIMEOUT {
                    return;
                }

                // The owner may have corrected a false report of its version.
                let is_behind = peer.complete_version < peer.heard_version.min(*version);
                // In aiocluster's dialect, a member counts as live only after some heartbeats.
                let is_new = !peer.was_live() && now < *since + config.max_interval();
                if is_behind && (is_new || may_be_running(peer, now, is_isolated)) {
                    return;
                }
            }
            goal.pop();
        }

        self.phase = Phase::Done;
        self.lead = None;
    }

    pub(crate) fn is_first(&self) -> bool {
        self.is_first
    }

    pub(crate) fn seeks_goal(&self) -> bool {
        self.cursor().is_some()
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.phase, Phase::Done)
    }

    /// See [`Node::is_synced`](crate::Node::is_synced).
    pub(crate) fn is_synced(&self) -> bool {
        self.is_done() || self.is_first
    }
}

/// Returns whether a member is worth waiting for: it is live, or has lately fallen silent for an unknown reason.
///
/// Protocol: `goal-patience`.
pub(crate) fn may_be_running(peer: &Peer, now: Instant, is_isolated: bool) -> bool {
    match peer.liveness() {
        Liveness::Live | Liveness::Suspect => true,
        Liveness::Left => false,
        Liveness::Dead => {
            let refuses = peer.refused_at().is_some() || peer.evidence().is_some_and(|evidence| evidence.port_refuses);
            // A firewall that isolates this node may refuse its connections too.
            let is_killed = refuses && !is_isolated;
            peer.was_live() && !is_killed && now < peer.since() + GOAL_TIMEOUT
        }
    }
}
