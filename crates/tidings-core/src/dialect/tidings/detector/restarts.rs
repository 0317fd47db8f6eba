//! Checks at once whether a member has restarted at its address.
//!
//! Hearsay replaces no live member, so each node needs the new run's own answer. Without it, the node would show the former
//! run's key-values until its verdict. The question goes over a connection, because datagrams are addressed to one run.
//!
//! Protocol: `precedence`.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::exchange::Purpose;
use crate::pacer::{Carrier, Dial};
use crate::status::snapshot::Liveness;

use super::Prober;

/// The nodes of a cluster dial a restarted member this far apart on average, for each unit of a connection's cost. That
/// takes under half of one of its cores.
const SPACING: Duration = Duration::from_micros(750);

/// With more members than this in doubt, restarts are not checked: the verdicts come as soon, and cost less.
const MAX_IN_DOUBT: usize = 8;

impl Prober<'_> {
    /// Plans a dial to `id`, if it has just become the likely successor of a live member at the same address.
    pub(crate) fn hear_of_restart(&mut self, id: &NodeId) {
        let members = &self.knowledge.members;
        let Some((holder, peer)) = members.holder(id.name()).and_then(|holder| members.get_full(holder)) else {
            return;
        };
        let is_new = peer.likely_successor(holder).is_some_and(|it| it.id() == id && it.since() == self.at.active);
        if !is_new || peer.liveness() != Liveness::Live || id.gossip_advertise_addr() != holder.gossip_advertise_addr()
        {
            return;
        }
        let holder = self.knowledge.hash_of(holder);

        // Spread the dials over time: every node dials each restarted member, and members that restart together may
        // share a machine.
        let dials = self.membership.table.live().saturating_mul(self.detection.doubts.undecided_len().max(1));
        let spacing = SPACING * self.knowledge.pacer.cost(Carrier::Connection);
        let delay = self.knowledge.random.within(spacing.saturating_mul(u32::try_from(dials).unwrap_or(u32::MAX)));
        if delay < self.knowledge.config.detection.suspicion_time && self.detection.restarts.get(&holder).is_none() {
            self.detection.restarts.set(holder, self.at.now + delay);
        }
    }

    /// Dials the successors whose turn has come. At a slow pace, this node waits for its verdicts instead.
    pub(crate) fn check_restarts(&mut self) {
        while let Some((_, holder)) = self.detection.restarts.pop(self.at.now) {
            let can_afford = !self.pace(None).is_slow && self.detection.doubts.undecided_len() <= MAX_IN_DOUBT;
            if can_afford
                && let Some((id, peer)) = self.membership.member(self.knowledge, holder)
                && let Some(successor) = peer.likely_successor(id)
            {
                let dial = Dial::to(id, Purpose::Restart(self.knowledge.hash_of(successor.id())));
                self.want(dial);
            }
        }
    }
}
