//! The events of formats 2 to 13.

use core::fmt;
use core::time::Duration;

use serde::Deserialize;

use super::super::id::NodeId;

#[derive(Deserialize)]
pub(super) enum EventKind<'a> {
    NodeJoined { node: NodeId<'a> },
    NodeLeft { node: NodeId<'a> },
    NodeDied { node: NodeId<'a>, evidence: Evidence<'a> },
    NodeSuspected { node: NodeId<'a>, evidence: Evidence<'a> },
    NodeRecovered { node: NodeId<'a> },
    Isolated { reachable: u64, known: u64 },
    Reconnected { reachable: u64, known: u64 },
    NodeForgotten { node: NodeId<'a> },
    NodeRestarted { _old: NodeId<'a>, new: NodeId<'a> },
    NodeMoved { _old: NodeId<'a>, new: NodeId<'a> },
    NameRefused { node: NodeId<'a>, other: NodeId<'a> },
    NodeConflict { node: NodeId<'a>, other: NodeId<'a> },
    OtherCluster { cluster_id: &'a str, from: Option<NodeId<'a>> },
    KeyChanged { node: NodeId<'a>, key: &'a str, _old: Option<VersionedValue<'a>>, new: VersionedValue<'a> },
    VersionRefused { own: u64, claimed: u64 },
    DigestTruncated { left_out: u64, max_payload_size: u64 },
    DialectChanged { dialect: Dialect },
    LeaveFinished { notified: u64, missing: u64 },
}

#[derive(Deserialize)]
pub(super) struct Evidence<'a> {
    silent_for: Duration,
    #[serde(borrow)]
    detected_by: NodeId<'a>,
    /// It is negated if the member's port refused connections. Minus infinity is a refusal without a strength.
    strength: Option<f64>,
}

#[derive(Deserialize)]
pub(super) struct VersionedValue<'a> {
    value: &'a str,
    version: u64,
    status: ValueStatus,
    _changed_at: u64,
}

#[derive(Deserialize, PartialEq)]
enum ValueStatus {
    Set,
    Deleted,
    DeleteAfterTtl,
}

#[derive(Deserialize)]
pub(super) enum Dialect {
    Aiocluster,
    Tidings,
}

impl fmt::Display for Evidence<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "silent for {:.1?}", self.silent_for)?;
        match self.strength.filter(|strength| *strength != f64::NEG_INFINITY) {
            Some(strength) => write!(f, ", evidence {:.1}", strength.abs())?,
            None => write!(f, ", heard from {}", self.detected_by.name)?,
        }
        let port_refuses = self.strength.is_some_and(f64::is_sign_negative);
        f.write_str(if port_refuses { "; its port refuses connections" } else { "" })
    }
}

impl fmt::Display for EventKind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EventKind::NodeJoined { node } => write!(f, "{} joined at {}", node.name, node.address),
            EventKind::NodeLeft { node } => write!(f, "{} left", node.name),
            EventKind::NodeDied { node, evidence } => write!(f, "{} died: {evidence}", node.name),
            EventKind::NodeForgotten { node } => write!(f, "{} was forgotten", node.name),
            EventKind::NodeRestarted { new, .. } => {
                write!(f, "{} was restarted at {}", new.name, new.address)
            }
            EventKind::NodeMoved { new, .. } => write!(f, "{} moved to {}", new.name, new.address),
            EventKind::NameRefused { node, other } => write!(
                f,
                "refused: {} at {} has another certificate than the owner of this name; rename it, or forget the owner",
                node.name, other.address
            ),
            EventKind::NodeConflict { node, other } if node == other => {
                write!(f, "two processes run as {node}; stop one, or give it another name and address")
            }
            EventKind::NodeConflict { node, other } => {
                write!(f, "{node} and {other} use the same name, and both are running; stop or rename one of them")
            }
            EventKind::NodeSuspected { node, evidence } => write!(f, "{} is suspected: {evidence}", node.name),
            EventKind::NodeRecovered { node } => write!(f, "{} is live and no longer suspected", node.name),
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
                    node.name
                )
            }
            EventKind::OtherCluster { cluster_id, from: None } => {
                write!(
                    f,
                    "a packet from another cluster arrived, {cluster_id:?}; check cluster_id and seeds on both sides"
                )
            }
            EventKind::KeyChanged { node, key, new, .. } if new.status != ValueStatus::Deleted => {
                let key = Beginning(key);
                let value = Beginning(new.value);
                write!(f, "{} set {key} to {value} (version {})", node.name, new.version)
            }
            EventKind::KeyChanged { node, key, new, .. } => {
                write!(f, "{} deleted {} (version {})", node.name, Beginning(key), new.version)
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

/// A text in quotes, cut short if it is long.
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
