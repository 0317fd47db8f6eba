//! Deltas: the key-values that a peer lacks.

use alloc::vec::Vec;

use crate::basics::id::{NodeId, Run};
use crate::state::{Claim, KeyValueUpdate, LEFT_KEY};

/// Updates of several nodes for one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Delta {
    /// The updates, one entry per node.
    pub node_deltas: Vec<NodeDelta>,
}

/// Updates of one node: its key-values above a version, in order of version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDelta {
    /// The owner of the key-values.
    pub node_id: NodeId,
    /// The delta contains the key-values above this version. 0 can mean a reset.
    pub from_version_excluded: u64,
    /// The sender has collected tombstones up to this version.
    pub last_gc_version: u64,
    /// The key-values, in order of version.
    pub key_values: Vec<KeyValueUpdate>,
    /// The version that the receiver reaches with this delta. Unmarked peers send their own highest version, even if
    /// they truncated the delta.
    pub max_version: Option<u64>,
    /// The version up to which the sender's copy is complete. `None` from unmarked peers.
    pub sender_complete_version: Option<u64>,
    /// The owner's process that wrote the key-values. `None` if unknown.
    pub run: Option<Run>,
}

impl NodeDelta {
    /// Returns the version of the last key-value, or the version that the delta starts above.
    pub(crate) fn last_sent(&self) -> u64 {
        self.key_values.last().map_or(self.from_version_excluded, |last| last.version)
    }

    pub(crate) fn has_farewell(&self) -> bool {
        self.key_values.last().is_some_and(|last| &*last.key == LEFT_KEY)
    }

    /// Returns what the delta claims if a tidings node sent it. Such a node says where it cut a delta, and relays only
    /// versions without gaps.
    pub(crate) fn claim(&self) -> Claim {
        let complete_to = self.max_version.unwrap_or(self.last_sent());
        let as_of = self.sender_complete_version.unwrap_or(complete_to);
        let from = self.from_version_excluded;
        let last_gc = self.last_gc_version;
        Claim { from, complete_to: Some(complete_to), as_of, last_gc, marks_truncation: true }
    }
}
