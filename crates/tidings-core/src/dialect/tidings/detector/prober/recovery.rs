//! Fetches a member table after a partition, to take back many false verdicts at once.
//!
//! The table must come from the other side: from a member that this node had declared dead, and that was not cut off
//! itself. `suspicions/recovery.rs` decides when to ask, and which verdicts the table ends.

use alloc::collections::BTreeSet;

use crate::basics::compact;
use crate::dialect::tidings::detector::suspicions::Suspicions;
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::view::{View, subject_of};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::pacer::Dial;
use crate::wire::tidings::{Message, NodeHash, Status};

use super::{Prober, find};

impl View<'_> {
    /// Returns whether this node would know of recent deaths: it has the table, and was neither paused nor cut off. Its
    /// answers to probes say so, except in a cluster that is too small to need it.
    pub(crate) fn is_informed(&self, knowledge: &Knowledge) -> bool {
        Suspicions::may_need_recovery(knowledge.members.len())
            && self.membership.has_joined()
            && !knowledge.members.outages.is_recovering()
            && !self.detector.records.reach.is_minority()
    }

    /// Returns whether the sender of a message may supply the table. Call this before the message revives its sender.
    pub(crate) fn may_supply_recovery(&self, from: Sender<'_>) -> bool {
        self.detector.suspicions.is_recovering()
            && from.extras.is_informed
            && !from.is_dialler
            && from.is_proved()
            && self.detector.suspicions.rechecks_verdict(from.hash)
    }
}

impl Prober<'_> {
    /// Asks a member that has just returned for its table, if this node needs one now.
    pub(crate) fn ask_for_recovery(&mut self, source: Sender<'_>) {
        let is_live = |member| self.membership.table.is_live(member);
        if let Some(from) = self.detector.suspicions.request_table(self.at.now, source.hash, is_live) {
            self.want(Dial::to(source.id, Purpose::Recovery { source: source.hash, from }));
        }
    }

    /// Handles a piece of that table, which begins at `first`. Returns where to ask for another one.
    ///
    /// The members that it revives are no news, because that rests on no sign of life.
    pub(crate) fn hear_recovery(&mut self, first: NodeHash, piece: &Message) -> Option<NodeHash> {
        let heard_by = self.detector.suspicions.note_table_piece(self.at.now, first, piece.next)?;

        // A table lists a suspect twice, the first time as live.
        let others = piece.rumours.iter().filter(|entry| !matches!(entry.status, Status::Live { .. }));
        let contested: BTreeSet<NodeHash> = compact::collect(others.map(|entry| subject_of(self.knowledge, entry)));
        for entry in &piece.rumours {
            let hash = subject_of(self.knowledge, entry);
            if !contested.contains(&hash)
                && let Some(member) = find(self.membership, self.knowledge, hash)
                && self.detector.suspicions.trust_listed(member, entry, heard_by)
            {
                let id = member.id.clone();
                let (members, mut env) = self.knowledge.members(self.at);
                members.acquit(&mut env, &id);
            }
        }
        piece.next
    }
}
