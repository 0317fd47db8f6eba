//! Tells peers whether this node is synced, and takes its goal from a peer that is. See
//! [`catch_up`](crate::knowledge::catch_up).

use crate::basics::time::{Moment, millis};
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::{Sender, is_wanted};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::knowledge::catch_up::{GOAL_TIMEOUT, Lead, may_be_running};
use crate::pacer::Dial;
use crate::wire::tidings::{Message, NodeHash, SyncedMember, Unsynced};

use super::{SeenIn, VersionSource};

/// A lead to an unknown member counts for this many rounds. When many nodes start at once, it spreads ahead of that
/// member's entry.
const ROUNDS_FOR_UNKNOWN: u32 = 5;

/// About this many nodes of a cluster follow a lead in each round. The others soon meet one of these.
const FOLLOWERS: usize = 16;

impl Tidings {
    /// Returns what this node's packets say while newcomers must not take their goal from it.
    ///
    /// Protocol: `unsynced-field`, `first-node`, `partial-table`.
    pub(in super::super) fn unsynced(&self, knowledge: &Knowledge, at: Moment) -> Option<Unsynced> {
        let catch_up = &knowledge.catch_up;
        // The count includes this node. A sole other member is the recipient, which has its own key-values.
        let holds_all = self.replication.lacking.is_empty() || self.membership.table.live() <= 2;
        let begins_cluster = catch_up.is_first() && catch_up.seeks_goal() && catch_up.lead.is_none();
        if catch_up.is_done() || (begins_cluster && holds_all) {
            if self.membership.stopped_at.is_some() {
                // After a long pause, the table omits live members. The lead makes newcomers wait and ask again.
                return Some(Unsynced { lead: Some(SyncedMember { member: self.membership.own, age_ms: 0 }) });
            }
            return None;
        }
        let lead =
            catch_up.lead.map(|lead| SyncedMember { member: lead.member, age_ms: millis(lead.seen.silence(at.now)) });
        Some(Unsynced { lead })
    }

    /// Handles what a message says of synced members: that its sender is one, or which one it has heard of. Takes the
    /// goal from a synced sender that holds the same. Keeps the most recent lead, and may follow the first one at once.
    pub(in super::super) fn hear_of_synced(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
    ) {
        if knowledge.catch_up.is_done() {
            return;
        }

        if from.is_synced() && knowledge.catch_up.seeks_goal() {
            let holds_the_same = message.fingerprint == self.membership.table.fingerprint();
            // Only a dialler can ask for a table.
            let cannot_ask = self.detector.cannot_dial_out(at.now, &knowledge.config);
            if holds_the_same || (cannot_ask && self.membership.agrees(knowledge, at, from, message)) {
                self.take_goal(knowledge, at, from);
            }
        }

        let lead = match from.extras.unsynced {
            None => Lead { member: from.hash, seen: from.seen() },
            Some(Unsynced { lead: Some(reported) }) => {
                Lead { member: reported.member, seen: from.instant(reported.age_ms) }
            }
            Some(Unsynced { lead: None }) => return,
        };
        let known = knowledge.catch_up.lead;
        if !self.is_current(knowledge, at, lead) || known.is_some_and(|known| known.seen > lead.seen) {
            return;
        }
        knowledge.catch_up.lead = Some(lead);

        let is_being_asked = from.is_synced() && !from.is_dialler;
        // A first node seems synced even while it asks for a table itself.
        let is_joining = from.is_synced() && message.cursor.is_some();
        if known.is_none() && !is_being_asked && !is_joining {
            self.follow_lead(knowledge, at);
        }
    }

    /// Returns whether the member of a lead may still be found.
    fn is_current(&self, knowledge: &Knowledge, at: Moment, lead: Lead) -> bool {
        let age = lead.seen.silence(at.now);
        let rounds = knowledge.config.gossip_interval * ROUNDS_FOR_UNKNOWN;
        match self.membership.peer(knowledge, lead.member) {
            Some(peer) => age < GOAL_TIMEOUT.max(rounds) && may_be_running(peer, at.now, self.detector.is_alone()),
            None => age < rounds && lead.member != self.membership.own,
        }
    }

    /// Drops the lead if it is out of date. Otherwise a node that seeks a goal dials the lead's member, with a chance
    /// that lets about `FOLLOWERS` nodes of the cluster do so.
    ///
    /// Protocol: `follow-lead`.
    pub(in super::super) fn follow_lead(&self, knowledge: &mut Knowledge, at: Moment) {
        let Some(lead) = knowledge.catch_up.lead else { return };
        if !self.is_current(knowledge, at, lead) {
            knowledge.catch_up.lead = None;
            return;
        }

        if !knowledge.catch_up.seeks_goal() || !knowledge.random.chance(FOLLOWERS, self.membership.table.live()) {
            return;
        }
        let purpose = Purpose::Round(lead.member);
        if let Some((id, peer)) = self.membership.dialled(knowledge, purpose)
            && is_wanted(&knowledge.config, id, peer)
        {
            let dial = Dial::to(id, purpose);
            knowledge.pacer.want(at.now, dial);
        }
    }

    /// Handles a piece of the sender's table, from `first` to before `next`. Returns where to ask for another one.
    ///
    /// Any peer's table lets this node gossip, but only a synced member's gives it a goal. So each has a cursor.
    ///
    /// Protocol: `goal`.
    pub(in super::super) fn hear_table_piece(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        first: NodeHash,
        next: Option<NodeHash>,
    ) -> Option<NodeHash> {
        let covers = |cursor: NodeHash| first <= cursor && next.is_none_or(|next| cursor < next);
        let mut wanted = None;
        self.membership.table_is_stuck = next == Some(first);
        if next.is_none() {
            self.membership.wants_short_table = false;
        }

        if self.membership.cursor.is_some_and(covers) {
            self.membership.cursor = next;
            wanted = next;
        }

        if from.is_synced() && knowledge.catch_up.cursor().is_some_and(covers) {
            match next {
                Some(next) => knowledge.catch_up.advance(next),
                None => self.take_goal(knowledge, at, from),
            }
            wanted = next;
        }
        wanted
    }

    /// Takes the versions that a synced member has shown as the goal, and asks it for those that are missing.
    fn take_goal(&mut self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>) {
        knowledge.catch_up.set_goal(at.now, &knowledge.members);
        let source = VersionSource { hash: from.hash, is_sure: false };
        for owner in knowledge.catch_up.owners() {
            let owner = knowledge.hash_of(owner);
            self.replication.note_lacking(&self.membership, knowledge, at, owner, source, SeenIn::Table);
        }
    }
}
