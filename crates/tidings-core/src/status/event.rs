//! The events that a node reports to its user, numbered and in order.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use core::fmt;

use crate::basics::id::NodeId;
use crate::config::Dialect;
use crate::config::limits::Limits;
use crate::state::VersionedValue;
use crate::status::stats::Stats;
use crate::suspicion::evidence::Evidence;

/// An event with its sequence number.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Event {
    /// Counts up by one from 1. A gap means that events were dropped because they were not drained in time.
    pub sequence: u64,
    /// What happened.
    pub kind: EventKind,
}

/// What happened. The `Display` form is suitable for log lines.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
#[non_exhaustive]
pub enum EventKind {
    /// The node is live. In [`Dialect::Tidings`](crate::Dialect), this node or another member has exchanged messages with
    /// it. In [`Dialect::Aiocluster`](crate::Dialect), two new heartbeats have been seen. A newcomer's initial
    /// key-values are usually there if they are short. Others may arrive a second or two later;
    /// [`KeyChanged`](EventKind::KeyChanged) reports each of them.
    NodeJoined {
        /// The node.
        node: NodeId,
    },
    /// A live node has left gracefully.
    NodeLeft {
        /// The node.
        node: NodeId,
    },
    /// A live node has been silent for too long.
    NodeDied {
        /// The node.
        node: NodeId,
        /// Why it is considered dead.
        evidence: Evidence,
    },
    /// A node, possibly this one, accuses a live node of being dead. Unless a later sign of life refutes this, the
    /// node is declared dead. This event and `NodeRecovered` occur only in [`Dialect::Tidings`](crate::Dialect).
    NodeSuspected {
        /// The node.
        node: NodeId,
        /// The evidence against it.
        evidence: Evidence,
    },
    /// A suspected node has proved to be live.
    NodeRecovered {
        /// The node.
        node: NodeId,
    },
    /// More than half of the members vanished at about the same time, so this node may be cut off, and its view out of date.
    /// Emitted once; read [`Node::reachable_ratio`](crate::Node::reachable_ratio) to follow what happens next.
    Isolated {
        /// The number of live members that this node reaches, without itself. In a large cluster, an estimate.
        reachable: usize,
        /// The same, and those that vanished. Members that left or were forgotten since do not count.
        known: usize,
    },
    /// This node reaches half as many members again, or has forgotten those that vanished.
    Reconnected {
        /// As in `Isolated`.
        reachable: usize,
        /// As in `Isolated`.
        known: usize,
    },
    /// A dead node, or one that left, has been removed with its key-values, either after its grace period or because
    /// another run took over its name. This can include nodes that never joined but whose key-values were reported.
    NodeForgotten {
        /// The node.
        node: NodeId,
    },
    /// A new run has replaced a live node of the same name. The old run's key-values are gone, and no more events
    /// about it follow.
    NodeRestarted {
        /// The old run. Its id may equal the new one, if another process was started with the same id.
        old: NodeId,
        /// The new run. It joins once it proves to be live.
        new: NodeId,
    },
    /// A live node, possibly this one, advertises a new address. It is the same run, so it stays live and keeps its
    /// key-values under the new id.
    NodeMoved {
        /// The old id.
        old: NodeId,
        /// The new id. Each move increases its generation by one.
        new: NodeId,
    },
    /// A node uses a name that belongs to another certificate. This node ignores it, and reports it at most once an hour
    /// for each name.
    NameRefused {
        /// The node that owns the name. It may have been forgotten.
        node: NodeId,
        /// The rejected node.
        other: NodeId,
    },
    /// Two running processes use the same name, possibly even the same id. Stop one, or rename it.
    NodeConflict {
        /// The node that this node accepts. If this node is one of the two, it is this node.
        node: NodeId,
        /// The other node.
        other: NodeId,
    },
    /// This node received a packet from another cluster, or dialled a node that belongs to one.
    OtherCluster {
        /// The other cluster's id.
        cluster_id: Arc<str>,
        /// The sender, if it identified itself.
        from: Option<NodeId>,
    },
    /// A key was set, deleted or expired, on any node including this one.
    KeyChanged {
        /// The key's owner.
        node: NodeId,
        /// The key.
        key: Arc<str>,
        /// The previous value, which may be a tombstone.
        old: Option<VersionedValue>,
        /// The new value. Deleted and expired keys have the status `Deleted`.
        new: VersionedValue,
    },
    /// A peer claims a version or heartbeat of this node that it cannot have reached. If peers keep ignoring this
    /// node, start it with a new generation.
    VersionRefused {
        /// The highest version or heartbeat on this node.
        own: u64,
        /// The peer's claim.
        claimed: u64,
    },
    /// The digest of all known nodes no longer fits in one packet, so each packet carries a random part of it.
    DigestTruncated {
        /// The number of nodes that did not fit.
        left_out: usize,
        /// The packet limit in bytes.
        max_payload_size: usize,
    },
    /// The cluster has switched to another dialect, because an aiocluster node joined or the last one is gone. The switch
    /// causes no false deaths.
    DialectChanged {
        /// The new dialect.
        dialect: Dialect,
    },
    /// The node has finished leaving, after a call to `leave`. Both counts cover only members that this node may dial
    /// (see `dial_allowed`) and that are not known to be leaving too.
    LeaveFinished {
        /// The number of nodes that this node notified itself.
        notified: usize,
        /// The number of live nodes that it should have notified as well, but could not reach in time. If there are any,
        /// the others may report this node as dead.
        missing: usize,
    },
}

/// One line for a log. Nodes appear by name, or by id where the run matters.
impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EventKind::NodeJoined { node } => write!(f, "{} joined at {}", node.name(), node.gossip_advertise_addr()),
            EventKind::NodeLeft { node } => write!(f, "{} left", node.name()),
            EventKind::NodeDied { node, evidence } => write!(f, "{} died: {evidence}", node.name()),
            EventKind::NodeForgotten { node } => write!(f, "{} was forgotten", node.name()),
            EventKind::NodeRestarted { new, .. } => {
                write!(f, "{} was restarted at {}", new.name(), new.gossip_advertise_addr())
            }
            EventKind::NodeMoved { new, .. } => write!(f, "{} moved to {}", new.name(), new.gossip_advertise_addr()),
            EventKind::NameRefused { node, other } => write!(
                f,
                "refused: {} at {} has another certificate than the owner of this name; rename it, or forget the owner",
                node.name(),
                other.gossip_advertise_addr()
            ),
            EventKind::NodeConflict { node, other } if node == other => {
                write!(f, "two processes run as {node}; stop one, or give it another name and address")
            }
            EventKind::NodeConflict { node, other } => {
                write!(f, "{node} and {other} use the same name, and both are running; stop or rename one of them")
            }
            EventKind::NodeSuspected { node, evidence } => write!(f, "{} is suspected: {evidence}", node.name()),
            EventKind::NodeRecovered { node } => write!(f, "{} is live and no longer suspected", node.name()),
            EventKind::Isolated { reachable, known } => {
                write!(f, "this node reaches only {reachable} of {known} known members; check its network")
            }
            EventKind::Reconnected { reachable, known } => {
                write!(f, "this node reaches {reachable} of {known} known members again")
            }
            EventKind::OtherCluster { cluster_id, from: Some(node) } => {
                write!(
                    f,
                    "{} belongs to another cluster, {cluster_id:?}; check cluster_id and seeds on both sides",
                    node.name()
                )
            }
            EventKind::OtherCluster { cluster_id, from: None } => {
                write!(
                    f,
                    "a packet from another cluster arrived, {cluster_id:?}; check cluster_id and seeds on both sides"
                )
            }
            EventKind::KeyChanged { node, key, new, .. } if new.is_readable() => {
                let key = Beginning(key);
                let value = Beginning(&new.value);
                write!(f, "{} set {key} to {value} (version {})", node.name(), new.version)
            }
            EventKind::KeyChanged { node, key, new, .. } => {
                write!(f, "{} deleted {} (version {})", node.name(), Beginning(key), new.version)
            }
            EventKind::VersionRefused { own, claimed } => {
                write!(f, "refused: a peer claims version {claimed} of this node, which is at version {own}; ")?;
                write!(f, "if other nodes ignore this one, restart it")
            }
            EventKind::DigestTruncated { left_out, max_payload_size } => {
                write!(f, "{left_out} nodes do not fit in a packet, so updates spread more slowly; ")?;
                write!(f, "raise max_payload_size ({max_payload_size}) on every node")
            }
            EventKind::DialectChanged { dialect: Dialect::Aiocluster } => {
                write!(f, "the cluster switched to aiocluster's dialect for an aiocluster node")
            }
            EventKind::DialectChanged { dialect: Dialect::Tidings } => {
                write!(f, "the cluster switched back to the tidings dialect: no aiocluster node is live")
            }
            EventKind::LeaveFinished { notified, missing: 0 } => write!(f, "left; notified {notified} nodes"),
            EventKind::LeaveFinished { notified, missing } => {
                write!(f, "left; notified {notified} nodes, and could not reach {missing} more")
            }
        }
    }
}

/// A text in quotes, cut short where it would not fit the line of a log.
struct Beginning<'a>(&'a str);

impl fmt::Display for Beginning<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_CHARS: usize = 40;
        match self.0.char_indices().nth(MAX_CHARS) {
            Some((end, _)) => write!(f, "{:?}… of {} bytes", &self.0[..end], self.0.len()),
            None => write!(f, "{:?}", self.0),
        }
    }
}

impl EventKind {
    /// A stable word for programs, such as `member-live` or `key-changed`. The agent's events and metrics use the same
    /// words.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            EventKind::NodeJoined { .. } => "member-live",
            EventKind::NodeLeft { .. } => "member-left",
            EventKind::NodeDied { .. } => "member-dead",
            EventKind::NodeSuspected { .. } => "member-suspected",
            EventKind::NodeRecovered { .. } => "member-recovered",
            EventKind::NodeForgotten { .. } => "member-forgotten",
            EventKind::NodeRestarted { .. } => "member-restarted",
            EventKind::NodeMoved { .. } => "member-moved",
            EventKind::NodeConflict { .. } => "name-conflict",
            EventKind::NameRefused { .. } => "name-refused",
            EventKind::Isolated { .. } => "isolated",
            EventKind::Reconnected { .. } => "reconnected",
            EventKind::OtherCluster { .. } => "other-cluster",
            EventKind::KeyChanged { new, .. } if new.is_readable() => "key-changed",
            EventKind::KeyChanged { .. } => "key-deleted",
            EventKind::VersionRefused { .. } => "version-refused",
            EventKind::DigestTruncated { .. } => "digest-truncated",
            EventKind::DialectChanged { .. } => "dialect-changed",
            EventKind::LeaveFinished { .. } => "leave-finished",
        }
    }

    /// The node that the event is about, for example a key's owner or the new run of a restarted node. `None` if the
    /// event concerns only this node, or a sender that did not identify itself.
    #[must_use]
    pub const fn node(&self) -> Option<&NodeId> {
        match self {
            EventKind::NodeJoined { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::NodeSuspected { node, .. }
            | EventKind::NodeRecovered { node }
            | EventKind::NodeForgotten { node }
            | EventKind::NodeRestarted { new: node, .. }
            | EventKind::NodeMoved { new: node, .. }
            | EventKind::NameRefused { node, .. }
            | EventKind::NodeConflict { node, .. }
            | EventKind::KeyChanged { node, .. } => Some(node),
            EventKind::OtherCluster { from, .. } => from.as_ref(),
            EventKind::Isolated { .. }
            | EventKind::Reconnected { .. }
            | EventKind::VersionRefused { .. }
            | EventKind::DigestTruncated { .. }
            | EventKind::DialectChanged { .. }
            | EventKind::LeaveFinished { .. } => None,
        }
    }

    /// Returns the bytes of the ids, keys and values that the event keeps alive, even if a state still shares them.
    fn bytes(&self) -> usize {
        let of_value = |value: &VersionedValue| value.value.len();
        match self {
            EventKind::NodeJoined { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeForgotten { node }
            | EventKind::NodeRecovered { node } => node.bytes(),
            EventKind::NodeDied { node, evidence } | EventKind::NodeSuspected { node, evidence } => {
                node.bytes() + evidence.detected_by.bytes()
            }
            EventKind::NodeRestarted { old, new } | EventKind::NodeMoved { old, new } => old.bytes() + new.bytes(),
            EventKind::NameRefused { node, other } | EventKind::NodeConflict { node, other } => {
                node.bytes() + other.bytes()
            }
            EventKind::OtherCluster { cluster_id, from } => cluster_id.len() + from.as_ref().map_or(0, NodeId::bytes),
            EventKind::KeyChanged { node, key, old, new } => {
                node.bytes() + key.len() + old.as_ref().map_or(0, of_value) + of_value(new)
            }
            EventKind::Isolated { .. }
            | EventKind::Reconnected { .. }
            | EventKind::VersionRefused { .. }
            | EventKind::DigestTruncated { .. }
            | EventKind::DialectChanged { .. }
            | EventKind::LeaveFinished { .. } => 0,
        }
    }
}

/// What an event takes beside what it holds on to. The same on every machine, so that a recording plays everywhere.
const EVENT_BYTES: usize = 128;

impl Event {
    /// Creates an event, for example to test code that handles events.
    #[must_use]
    pub const fn new(sequence: u64, kind: EventKind) -> Event {
        Event { sequence, kind }
    }

    /// How much memory the event may hold on to, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        EVENT_BYTES + self.kind.bytes()
    }
}

/// An empty queue keeps room for so many events.
const USUAL_EVENTS: usize = 16;

/// Events that wait to be drained, bounded: past a limit the oldest give way. The last one is always kept.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct EventQueue {
    queue: VecDeque<Event>,
    last_sequence: u64,
    bytes: usize,
}

impl EventQueue {
    /// Numbers and queues an event. Drops the oldest ones to make room, but never the new one, however large it is.
    pub(crate) fn push(&mut self, kind: EventKind, limits: &Limits, stats: &mut Stats) {
        self.last_sequence += 1;
        stats.events += 1;
        let event = Event { sequence: self.last_sequence, kind };
        let bytes = event.bytes();
        while self.queue.len() >= limits.max_queued_events
            || self.bytes.saturating_add(bytes) > limits.max_queued_event_bytes
        {
            if self.pop().is_none() {
                break;
            }
            stats.events_dropped += 1;
        }
        self.bytes = self.bytes.saturating_add(bytes);
        self.queue.push_back(event);
    }

    pub(crate) fn pop(&mut self) -> Option<Event> {
        let event = self.queue.pop_front()?;
        debug_assert!(event.bytes() <= self.bytes, "every queued event is counted");
        self.bytes = self.bytes.saturating_sub(event.bytes());
        if self.queue.is_empty() {
            // Release the memory of a burst, such as thousands of nodes joining.
            self.queue.shrink_to(USUAL_EVENTS);
        }
        Some(event)
    }

    /// Checks the byte count and the limits, for `invariants`.
    pub(crate) fn check(&self, limits: &Limits) -> Result<(), &'static str> {
        if self.bytes != self.queue.iter().map(Event::bytes).sum::<usize>() {
            return Err("the byte count of the queued events is wrong");
        }
        let len = self.queue.len();
        if len > limits.max_queued_events || (len > 1 && self.bytes > limits.max_queued_event_bytes) {
            return Err("the event queue is over its limit");
        }
        Ok(())
    }

    pub(crate) fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    /// Returns the undrained events after `sequence`, in order.
    #[cfg(feature = "record")]
    pub(crate) fn after(&self, sequence: u64) -> impl Iterator<Item = &Event> {
        self.queue.iter().skip(self.queue.partition_point(|event| event.sequence <= sequence))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_event_queue_drops_oldest_and_shows_the_gap() {
        let mut stats = Stats::default();
        let (mut events, limits) = (EventQueue::default(), Limits { max_queued_events: 2, ..Limits::default() });
        for notified in 0..3 {
            events.push(EventKind::LeaveFinished { notified, missing: 0 }, &limits, &mut stats);
        }
        let drained: alloc::vec::Vec<u64> = core::iter::from_fn(|| events.pop()).map(|event| event.sequence).collect();
        assert_eq!(drained, [2, 3]);
        assert_eq!((stats.events, stats.events_dropped, events.last_sequence()), (3, 1, 3));
    }

    #[test]
    fn event_queue_is_also_bounded_by_bytes() {
        let mut stats = Stats::default();
        let (mut events, limits) =
            (EventQueue::default(), Limits { max_queued_event_bytes: 1 << 20, ..Limits::default() });
        let large = |len| EventKind::OtherCluster { cluster_id: "c".repeat(len).into(), from: None };
        for _ in 0..2_000 {
            events.push(large(60_000), &limits, &mut stats);
            events.check(&limits).unwrap();
        }
        assert_eq!((events.queue.len(), stats.events_dropped), (17, 1_983));
        // One that is larger than all may be is not lost.
        events.push(large(2 << 20), &limits, &mut stats);
        events.check(&limits).unwrap();
        assert_eq!((events.queue.len(), events.pop().map(|event| event.sequence)), (1, Some(2_001)));
        assert_eq!(events.bytes, 0);
    }
}
