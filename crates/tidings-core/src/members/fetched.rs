//! Admits members that ended before this node could meet them.

use crate::basics::time::LastSeen;
use crate::members::peer::Finding;
use crate::members::{Env, Members, NodeReport, Peer};
use crate::status::snapshot::Liveness;
use crate::suspicion::Accusation;

impl Members {
    /// Lists an unknown run as dead since `ended_at`, without an event. Returns whether it was admitted.
    ///
    /// The run challenges no name, takes no other node's slot, and does not return if it was forgotten here.
    ///
    /// Protocol: `fetched-age`, `fetched-slots`.
    pub(crate) fn admit_ended(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>, ended_at: LastSeen) -> bool {
        let id = report.id;
        let is_name_taken = id.name() == env.config.node_id.name()
            || self.current_run_of(id).is_some()
            || self.bindings.refuses(id).is_some();
        let is_over = self.ended.is_forgotten(id)
            || self.ended.has_later(id)
            || ended_at.silence(env.now) >= env.config.failure_detector.dead_node_grace_period;
        if is_name_taken || is_over || !self.has_spare_slots(env.config) {
            return false;
        }

        let Some(position) = self.take_slot(env, report) else { return false };
        self.change(position, |id, peer| {
            let cold = peer.cold_mut();
            cold.is_fetched = true;
            // Peers that missed the end still report the run as live, at any incarnation. Only a sign of life from now
            // on refutes this accusation.
            cold.accusation = Some(Accusation::new(u64::MAX, ended_at, LastSeen::at(env.now)));
            peer.conclude(env, id, Finding::Condemned);
        });
        self.refresh(env, position);
        true
    }
}

impl Peer {
    /// Returns whether the peer was admitted as an ended member, and has not been live since.
    ///
    /// Protocol: `fetched-stays-ended`.
    pub(crate) fn is_fetched(&self) -> bool {
        !self.was_live() && self.cold().is_some_and(|cold| cold.is_fetched)
    }

    /// Returns whether the peer was a live member, here or elsewhere, and is now dead or has left.
    pub(crate) fn has_ended(&self) -> bool {
        self.liveness() != Liveness::Live && (self.was_live() || self.is_fetched())
    }
}
