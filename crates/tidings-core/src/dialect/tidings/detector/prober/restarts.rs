//! Checks at once whether a member has restarted at its address.
//!
//! A peer reports a new process under the name of a member that this node lists as live. The report may be false, so
//! only the new process's own answer replaces the old one. Without asking, this node would show the old key-values
//! until its verdict. The question goes over a connection, because datagrams are addressed to one process.
//!
//! Protocol: `precedence`.

use crate::basics::id::NodeId;
use crate::exchange::Purpose;
use crate::pacer::{Carrier, Dial};
use crate::status::snapshot::Liveness;

use super::Prober;
use super::constants::{MAX_SILENT_FOR_SHORTCUTS, RESTART_SPACING};

impl Prober<'_> {
    /// Plans a dial to `id`, if it has just been reported as a later process of a live member, at the same address.
    pub(crate) fn hear_of_restart(&mut self, id: &NodeId) {
        let members = &self.knowledge.members;
        let Some((current, peer)) = members.current_run(id.name()).and_then(|current| members.get_full(current)) else {
            return;
        };
        let is_new = peer.likely_successor(current).is_some_and(|it| it.id() == id && it.since() == self.at.active);
        if !is_new || peer.liveness() != Liveness::Live || id.gossip_advertise_addr() != current.gossip_advertise_addr()
        {
            return;
        }
        let current = self.knowledge.hash_of(current);

        // Spread the dials over time: every node dials each restarted member, and members that restart together may
        // share a machine.
        let dials = self.membership.table.live().saturating_mul(self.detector.suspicions.undecided_len().max(1));
        let spacing = RESTART_SPACING * self.knowledge.pacer.cost(Carrier::Connection);
        let delay = self.knowledge.random.within(spacing.saturating_mul(u32::try_from(dials).unwrap_or(u32::MAX)));
        if delay < self.knowledge.config.detection.suspicion_time
            && self.detector.records.restarts.get(&current).is_none()
        {
            self.detector.records.restarts.set(current, self.at.now + delay);
        }
    }

    /// Dials the new processes whose turn has come. A node that must save dials waits for its verdicts instead.
    pub(super) fn check_restarts(&mut self) {
        while let Some((_, current)) = self.detector.records.restarts.pop(self.at.now) {
            let can_afford =
                !self.policy().saves_dials() && self.detector.suspicions.undecided_len() <= MAX_SILENT_FOR_SHORTCUTS;
            if can_afford
                && let Some((id, peer)) = self.membership.member(self.knowledge, current)
                && let Some(successor) = peer.likely_successor(id)
            {
                let dial = Dial::to(id, Purpose::Restart(self.knowledge.hash_of(successor.id())));
                self.want(dial);
            }
        }
    }
}
