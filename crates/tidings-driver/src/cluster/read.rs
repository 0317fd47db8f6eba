//! Reading single members without a snapshot of all.

use tidings_core::{Member, NodeId};

use super::Cluster;

impl<R> Cluster<R> {
    /// The current state of the member with this name: its liveness, the reason for it, and its key-values. This
    /// node's own name always refers to this node. `None` if no such member is known.
    ///
    /// This reads one member only; [`snapshot`](Cluster::snapshot) covers all members at one moment.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<Member> {
        self.shared().read(|node, now| node.member(now, name))
    }

    /// Returns whether this particular run of a node is live, as far as this node knows. A restarted node has a new
    /// id; use [`member`](Cluster::member) to look up a node by name.
    #[must_use]
    pub fn is_live(&self, id: &NodeId) -> bool {
        self.shared().read(|node, _| node.is_live(id))
    }
}
