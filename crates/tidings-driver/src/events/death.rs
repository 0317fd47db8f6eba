//! The argument of the hook for a node's death.

use std::fmt;
use std::sync::Arc;

use tidings_core::{DialFailure, Evidence, Member, NodeId, NodeState};

/// A node that died, for [`Builder::on_died`](crate::Builder::on_died). The `Display` form gives the cause in a few
/// words.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Death {
    /// The id of the dead node.
    pub node: NodeId,
    /// Why the node is considered dead. `None` if it restarted, or if the local node has already forgotten it.
    pub evidence: Option<Evidence>,
    /// Why the last dial to the dead node failed. `None` if no dial failed, or if the node restarted.
    pub failure: Option<DialFailure>,
    /// The node's new id, if it restarted.
    pub restarted_as: Option<NodeId>,
    /// The node's last known key-values. `None` if it restarted, because the new run publishes its own.
    pub state: Option<Arc<NodeState>>,
}

impl Death {
    /// Describes a node that fell silent. `member` is its current entry, unless it is already forgotten.
    pub(crate) fn of(node: NodeId, evidence: Option<Evidence>, member: Option<&Member>) -> Death {
        let member = member.filter(|member| member.id == node);
        Death {
            evidence: evidence.or_else(|| member?.evidence.clone()),
            failure: member.and_then(|member| member.contact.failure),
            restarted_as: None,
            state: member.map(|member| Arc::clone(&member.state)),
            node,
        }
    }

    pub(crate) fn by_restart(node: NodeId, new: NodeId) -> Death {
        Death { node, evidence: None, failure: None, restarted_as: Some(new), state: None }
    }
}

/// Formats the cause, for example `silent for 8.2s, heard from three; connection refused`, or `restarted`.
impl fmt::Display for Death {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.restarted_as, &self.evidence) {
            (Some(_), _) => f.write_str("restarted"),
            (None, Some(evidence)) => evidence.fmt(f),
            (None, None) => f.write_str("silent"),
        }?;
        if let Some(failure) = self.failure {
            write!(f, "; {}", failure.outcome)?;
        }
        Ok(())
    }
}
