//! Refutes false claims about this node.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::Moment;
use crate::config::limits::{FARTHEST_CLAIM, OWN_STEP};
use crate::knowledge::Knowledge;
use crate::members::NodeReport;

use super::Aiocluster;

impl Aiocluster {
    /// Handles the report of the peer `by` about this node, and refutes it where it is false.
    pub(super) fn refute(&mut self, knowledge: &mut Knowledge, at: Moment, by: &NodeId, said: &NodeReport<'_>) {
        if said.run.is_some_and(|run| run != knowledge.run) {
            let (members, mut env) = knowledge.members(at);
            return members.hear_of_namesake(&mut env, said);
        }
        // Only this node raises its heartbeat. So a report with a higher heartbeat and no run number is about an
        // earlier run. The peer's key-values may be from that run too, even if the versions of both runs agree.
        let is_from_earlier_run = said.run.is_none() && said.heartbeat > knowledge.own.heartbeat;
        self.step_past(knowledge, at, said.heartbeat);

        knowledge.own_is_held(at, by, said, is_from_earlier_run);
    }

    /// Moves this node's heartbeat past a claim, however far ahead, in steps small enough that all peers accept them.
    fn step_past(&mut self, knowledge: &mut Knowledge, at: Moment, claimed: u64) {
        const PAUSE: Duration = Duration::from_secs(1);
        let own = knowledge.own.heartbeat;
        if claimed <= own || self.stepped_at.is_some_and(|stepped_at| at.now < stepped_at + PAUSE) {
            return;
        }
        if claimed - own > FARTHEST_CLAIM {
            knowledge.refuse_claim(own, claimed);
        }
        self.stepped_at = Some(at.now);
        knowledge.own.heartbeat = claimed.saturating_add(1).min(own.saturating_add(OWN_STEP));
    }
}
