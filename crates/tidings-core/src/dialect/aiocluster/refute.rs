//! Refutes false claims about this node.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Moment;
use crate::config::limits::{MAX_CLAIM_AHEAD, OWN_HEARTBEAT_STEP};
use crate::knowledge::Knowledge;
use crate::members::NodeReport;

use super::Aiocluster;

impl Aiocluster {
    /// Handles the report of the peer `by` about this node. A report with another run number is about a namesake.
    /// Otherwise this node moves towards a heartbeat or version above its own, in bounded steps, so it may take several
    /// reports to pass one.
    pub(super) fn refute(&mut self, knowledge: &mut Knowledge, at: Moment, by: &NodeId, said: &NodeReport<'_>) {
        if said.run.is_some_and(|run| run != knowledge.run) {
            let (members, mut env) = knowledge.members(at);
            return members.hear_of_namesake(&mut env, said);
        }
        // Only this node raises its heartbeat. So a report with a higher heartbeat and no run number is about an
        // earlier run. The peer's key-values may be from that run too, even if the versions of both runs agree.
        let is_from_earlier_run = said.run.is_none() && said.heartbeat > knowledge.own.heartbeat;
        self.raise_heartbeat_towards(knowledge, at, said.heartbeat);

        knowledge.hear_own_held(at, by, said, is_from_earlier_run);
    }

    /// If `claimed` is above this node's heartbeat, raises the heartbeat towards `claimed + 1`: by at most
    /// `OWN_HEARTBEAT_STEP` and at most once a second, so that all peers accept it. A claim too far ahead is also
    /// reported to the user.
    fn raise_heartbeat_towards(&mut self, knowledge: &mut Knowledge, at: Moment, claimed: u64) {
        const MIN_STEP_INTERVAL: Duration = Duration::from_secs(1);
        let own = knowledge.own.heartbeat;
        if claimed <= own || self.stepped_at.is_some_and(|stepped_at| at.now < stepped_at + MIN_STEP_INTERVAL) {
            return;
        }
        if claimed - own > MAX_CLAIM_AHEAD {
            knowledge.refuse_claim(own, claimed);
        }
        self.stepped_at = Some(at.now);
        knowledge.own.heartbeat = claimed.saturating_add(1).min(own.saturating_add(OWN_HEARTBEAT_STEP));
    }
}
