//! What a hook is told about a death.

use std::fmt;
use std::sync::Arc;

use tidings_core::{DialFailure, Evidence, Member, NodeId, NodeState};

/// A node that died, for [`Builder::on_died`](crate::Builder::on_died). The `Display` form says why, in a few words.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Death {
    /// The node.
    pub node: NodeId,
    /// Why it is considered dead. `None` if it was restarted, or if this node has already forgotten it.
    pub evidence: Option<Evidence>,
    /// Why this node's last attempt to reach it failed. `None` if there was none, or if it was restarted.
    pub failure: Option<DialFailure>,
    /// The run that has taken its place, if it was restarted.
    pub restarted_as: Option<NodeId>,
    /// The last key-values known of it. `None` if it was restarted: the new run publishes its own.
    pub state: Option<Arc<NodeState>>,
}

impl Death {
    /// It fell silent. `member` is what this node knows of it, if it still does.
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

/// For example `silent for 8.2s, evidence 6.1; connection refused`, or `restarted`.
impl fmt::Display for Death {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.restarted_as, &self.evidence) {
            (Some(_), _) => f.write_str("restarted"),
            (None, Some(evidence)) => evidence.fmt(f),
            (None, None) => f.write_str("silent"),
        }?;
        self.failure.map_or(Ok(()), |failure| write!(f, "; {}", failure.outcome))
    }
}
