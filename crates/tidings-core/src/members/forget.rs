//! Forgets nodes.

use core::fmt;

use crate::basics::id::NodeId;
use crate::members::{Env, Members};
use crate::status::event::EventKind;
use crate::status::snapshot::Liveness;

/// Why a node was not forgotten. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ForgetError {
    /// The node is live, or is this node itself. It would come back at once, so stop or evict it first.
    Live {
        /// The node.
        node: NodeId,
    },
    /// The node is unknown, or already forgotten.
    Unknown {
        /// The node.
        node: NodeId,
    },
}

impl fmt::Display for ForgetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ForgetError::Live { node } => write!(
                f,
                "{node} is live and would come back at once; stop it first, or evict it by replacing the cluster's key or CA"
            ),
            ForgetError::Unknown { node } => write!(f, "{node} is unknown or already forgotten"),
        }
    }
}

impl core::error::Error for ForgetError {}

impl Members {
    /// Forgets a node that an operator knows will not return, and releases its name's certificate binding. The binding
    /// can outlast the node's record. Fails if any run of that name is a live member, or if there is neither record nor
    /// binding.
    pub(crate) fn forget_for_good(&mut self, env: &mut Env<'_>, id: &NodeId) -> Result<(), ForgetError> {
        if let Some((current, _)) = self.current_run_of(id).and_then(|position| self.peers.at(position))
            && self.is_live(current)
        {
            return Err(ForgetError::Live { node: current.clone() });
        }
        let was_bound = self.bindings.release(id.name());
        let was_missing = self.missing.forget(id.name());
        let peer = self.get(id);
        let is_known = peer.is_some() || was_missing;
        let has_left = peer.filter(|peer| peer.liveness() == Liveness::Left);
        let farewell_over = has_left.map(|peer| peer.since() + env.config.longest_farewell());
        self.forget(env, id);
        self.ended.note_end(id, farewell_over.map_or(env.now, |over| over.max(env.now)));
        if is_known || was_bound { Ok(()) } else { Err(ForgetError::Unknown { node: id.clone() }) }
    }

    /// Moves a member to the forgotten runs, and emits `NodeForgotten` if users knew of it. Its name stays bound to its
    /// certificate.
    ///
    /// Protocol: `binding-stays`.
    pub(super) fn forget(&mut self, env: &mut Env<'_>, id: &NodeId) {
        env.stats.work.visit(1);
        let Some(position) = self.peers.position(id) else { return };
        let Some(peer) = self.remove(position) else { return };
        self.ended.forget(env, id.clone(), &peer);
        if peer.was_live() || peer.keys_reported {
            env.emit(EventKind::NodeForgotten { node: id.clone() });
        }
    }
}
