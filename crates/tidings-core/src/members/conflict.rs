//! Name conflicts: two processes that use one name.

use core::time::Duration;

use crate::basics::id::NodeId;

/// Two running processes that use the same name. Stop one, or rename it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conflict {
    /// The node that this node accepts. If this node is one of the two, it is this node.
    pub node: NodeId,
    /// The other node. Its key-values are ignored.
    pub other: NodeId,
    /// How long the other node has been heard from.
    pub active_for: Duration,
}
