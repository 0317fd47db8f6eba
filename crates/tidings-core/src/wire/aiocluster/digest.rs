//! Digests: summaries of what a node knows about each node, without key-values.
//!
//! From "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols" (van Renesse et al., 2008), the
//! Scuttlebutt paper.

use alloc::vec::Vec;

use crate::basics::id::{NodeId, Run};

/// A node's knowledge about all nodes. The first entry describes the sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    /// The entries, one per node, starting with the sender's own.
    pub entries: Vec<NodeDigest>,
    /// Whether the digest was truncated to fit in a packet. A missing node is then not necessarily unknown to the
    /// sender.
    pub partial: bool,
}

/// Silence up to this length in milliseconds is omitted, because nearly all live nodes have been heard from more
/// recently.
pub const FRESH_MS: u64 = 5_000;

/// The sender's knowledge about one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDigest {
    /// The node.
    pub node_id: NodeId,
    /// The highest known heartbeat.
    pub heartbeat: u64,
    /// Tombstones up to this version have been collected from the sender's copy.
    pub last_gc_version: u64,
    /// The highest known version.
    pub max_version: u64,
    /// The version up to which the sender's copy is complete. `None` if it equals `max_version`.
    pub complete_version: Option<u64>,
    /// Identifies the node's process. `None` for aiocluster nodes, or if unknown.
    pub run: Option<Run>,
    /// The version up to which the node's key-values may be sent to unmarked peers. `None` if there is no known
    /// limit.
    pub released_version: Option<u64>,
    /// The maximum length of the node's silence in milliseconds. `None` in a packet from a tidings node means at most
    /// [`FRESH_MS`].
    pub silence_ms: Option<u64>,
}

impl NodeDigest {
    /// The version up to which the sender's copy is complete.
    #[must_use]
    pub fn complete_version(&self) -> u64 {
        self.complete_version.unwrap_or(self.max_version)
    }
}
