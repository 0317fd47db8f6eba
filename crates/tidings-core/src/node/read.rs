//! Provides the members in the form that users see.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Moment};
use crate::members::Peer;
use crate::members::conflict::Conflict;
use crate::state::{LEFT_KEY, NodeState, VersionedValue};
use crate::status::snapshot::{Contact, Liveness, Member, Snapshot};
use crate::suspicion::PhiDetector;

impl Node {
    /// Everything that this node knows at the moment. This sorts the members and builds a [`Member`] for each. Key-values
    /// are shared, not copied.
    #[must_use]
    pub fn snapshot(&self, now: Instant) -> Snapshot {
        let view = self.view(now);
        let peers: Vec<_> = self.knowledge.members.iter_sorted().collect();
        let (before, after) = peers.split_at(peers.partition_point(|(id, _)| *id < self.id()));

        let mut members = Vec::with_capacity(peers.len() + 1);
        members.extend(before.iter().map(|(id, peer)| view.member(id, peer)));
        members.push(self.as_member(now));
        members.extend(after.iter().map(|(id, peer)| view.member(id, peer)));

        Snapshot {
            sequence: self.knowledge.events.last_sequence(),
            at: view.now,
            cluster_id: self.knowledge.config.cluster_id.as_str().into(),
            self_id: self.id().clone(),
            members,
        }
    }

    /// The member with this name, as in [`Node::snapshot`], without visiting the others.
    #[must_use]
    pub fn member(&self, now: Instant, name: &str) -> Option<Member> {
        if name == self.id().name() {
            return Some(self.as_member(now));
        }
        let members = &self.knowledge.members;
        let (id, peer) = members.get_full(members.current_run(name)?)?;
        Some(self.view(now).member(id, peer))
    }

    /// The member that advertises this address, and a live one if there are several. `None` if there is none.
    #[must_use]
    pub fn member_at(&self, now: Instant, address: &Address) -> Option<Member> {
        let (id, peer) = self.peer_at(address)?;
        Some(self.view(now).member(id, peer))
    }

    /// The live member whose newer key-values have been missing here for longest, and how long none of them has
    /// arrived. `None` if there is none. Only in [`Dialect::Tidings`](crate::Dialect).
    ///
    /// Key-values are normally missing only briefly, while they spread. A longer time suggests that messages with long
    /// values do not arrive, for example because of the path's MTU.
    #[must_use]
    pub fn missing_key_values(&self, now: Instant) -> Option<(NodeId, Duration)> {
        let at = Moment { now: self.time_of_read(now), active: self.clock.at(self.now) };
        let (id, missing_for) =
            self.tidings.as_ref().and_then(|tidings| tidings.replication.missing(&tidings.membership, at))?;
        Some((id.clone(), missing_for))
    }

    /// Whether this run of a node is live, as far as this node knows. For this node itself, whether it has not left.
    #[must_use]
    pub fn is_live(&self, id: &NodeId) -> bool {
        if id == self.id() { !self.knowledge.own.has_left() } else { self.knowledge.members.is_live(id) }
    }

    /// The value of one of this node's keys.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Arc<str>> {
        self.get_versioned(key).filter(|value| value.is_readable()).map(|value| value.value.clone())
    }

    /// One of this node's keys with its version and status, even if it is a tombstone.
    #[must_use]
    pub fn get_versioned(&self, key: &str) -> Option<&VersionedValue> {
        self.knowledge.own.state().get_versioned(key)
    }

    /// The live nodes, starting with this one.
    #[must_use]
    pub fn live_nodes(&self) -> Vec<NodeId> {
        let mut live = Vec::new();
        if !self.knowledge.own.has_left() {
            live.push(self.id().clone());
        }
        live.extend(self.ids_with(Liveness::Live));
        live
    }

    /// The nodes that are silent, and those not yet heard from often enough to count as live.
    #[must_use]
    pub fn dead_nodes(&self) -> Vec<NodeId> {
        self.ids_with(Liveness::Dead).collect()
    }

    /// The nodes that have left gracefully.
    #[must_use]
    pub fn left_nodes(&self) -> Vec<NodeId> {
        let mut left = Vec::new();
        if self.knowledge.own.has_left() {
            left.push(self.id().clone());
        }
        left.extend(self.ids_with(Liveness::Left));
        left
    }

    pub(super) fn ids_with(&self, liveness: Liveness) -> impl Iterator<Item = NodeId> {
        let peers = self.knowledge.members.iter_sorted();
        peers.filter(move |(_, peer)| peer.liveness() == liveness).map(|(id, _)| id.clone())
    }

    /// A node's key-values, including this node's own. `None` if the node is unknown.
    #[must_use]
    pub fn node_state(&self, id: &NodeId) -> Option<&Arc<NodeState>> {
        if id == self.id() {
            return Some(self.knowledge.own.state());
        }
        self.knowledge.members.get(id).map(|peer| &peer.state)
    }

    /// How strongly a node is suspected of being dead: see [`Member::phi`](crate::Member::phi). `None` also for unknown
    /// nodes.
    #[must_use]
    pub fn phi(&self, now: Instant, id: &NodeId) -> Option<f64> {
        let active = self.clock.at(self.time_of_read(now));
        self.knowledge.members.get(id)?.phi(active, &self.knowledge.detector())
    }

    /// The fraction of this node's recent exchanges with live nodes that failed, from 0 to 1. A high value means that
    /// this node is slow or its network is bad. It starts at 1, because the node has not reached anyone yet. See
    /// [`local_health_weight`](crate::FailureDetectorConfig::local_health_weight).
    #[must_use]
    #[doc(hidden)]
    pub fn failure_ratio(&self) -> f64 {
        self.knowledge.health.heartbeat_failure_ratio()
    }

    /// The fraction of members that did not vanish, from 0 to 1, as of the last round. Members that left or were
    /// forgotten do not count, nor does this node. Members that died count for a minute (60 rounds, if that is longer),
    /// and as long as the value is below 0.5. It is 1 if no other member was known. Below 0.5, this node is cut off
    /// from most of its cluster, or most of the cluster is down; see
    /// [`EventKind::Isolated`](crate::EventKind::Isolated).
    #[must_use]
    pub fn reachable_ratio(&self) -> f64 {
        self.isolation.share()
    }

    /// The highest known heartbeat of every other node, for experiments with failure detectors. The order is that in
    /// which the nodes became known, as long as none is forgotten.
    #[doc(hidden)]
    pub fn heartbeats(&self) -> impl Iterator<Item = (&NodeId, u64)> {
        self.knowledge.members.iter().map(|(id, peer)| (id, peer.pulse.heartbeat()))
    }

    /// The names that are currently in use by two running processes.
    /// [`EventKind::NodeConflict`](crate::EventKind::NodeConflict) reports when a conflict starts.
    #[must_use]
    pub fn conflicts(&self, now: Instant) -> Vec<Conflict> {
        self.knowledge.members.conflicts(self.id(), self.clock.at(self.time_of_read(now))).collect()
    }

    /// How long this node's oldest unconfirmed write has been waiting for another node to confirm it. `None` if there
    /// is none.
    #[must_use]
    pub fn unconfirmed_for(&self, now: Instant) -> Option<Duration> {
        self.knowledge.confirmation.waits_for(self.time_of_read(now))
    }

    fn as_member(&self, now: Instant) -> Member {
        let busy_since = self.knowledge.health.status(self.time_of_read(now)).busy_since();
        let now = self.caller_clock.node_time(now);
        let state = self.knowledge.own.state();
        let left_at = state.get_versioned(LEFT_KEY).map(|value| value.changed_at);
        Member {
            id: self.id().clone(),
            liveness: if left_at.is_some() { Liveness::Left } else { Liveness::Live },
            unchanged_for: now.saturating_duration_since(left_at.unwrap_or(self.knowledge.started_at)),
            evidence: None,
            silent_for: None,
            contact: Contact::default(),
            phi: None,
            run: Some(self.knowledge.run),
            heartbeat: self.knowledge.own.heartbeat,
            settings: Some(self.knowledge.settings()),
            busy_for: busy_since.map(|since| now.saturating_duration_since(since)),
            state: state.clone(),
        }
    }

    fn view(&self, now: Instant) -> View<'_> {
        let active = self.clock.at(self.time_of_read(now));
        View { node: self, now: self.caller_clock.node_time(now), active, detector: self.knowledge.detector() }
    }
}

/// The time and the failure detector's settings with which peers are converted to [`Member`]s.
struct View<'a> {
    node: &'a Node,
    now: Instant,
    active: Instant,
    detector: PhiDetector,
}

impl View<'_> {
    fn member(&self, id: &NodeId, peer: &Peer) -> Member {
        let busy_since = if peer.liveness() == Liveness::Live {
            self.node.knowledge.health.status(self.now).member_busy_since(|| self.node.knowledge.hash_of(id))
        } else {
            None
        };

        Member {
            id: id.clone(),
            liveness: peer.shown(),
            unchanged_for: self.now.saturating_duration_since(peer.since()),
            evidence: peer.evidence().cloned(),
            silent_for: Some(peer.silence(self.now)),
            contact: Contact {
                datagrams_fail: self.node.uses_datagrams()
                    && !self.node.datagrams.may_reach(self.now, id.gossip_advertise_addr()),
                ..peer.contact(self.now)
            },
            phi: peer.phi(self.active, &self.detector),
            run: peer.run(),
            heartbeat: peer.pulse.heartbeat(),
            settings: peer.settings(),
            busy_for: busy_since.map(|since| self.now.saturating_duration_since(since)),
            state: peer.state.clone(),
        }
    }
}
