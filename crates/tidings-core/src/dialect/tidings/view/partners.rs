//! Draws partners: the members to which this node keeps connections.

use alloc::vec::Vec;

use crate::basics::time::Instant;
use crate::dialect::tidings::membership::{HashAndId, is_wanted};
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use super::View;

impl View<'_> {
    /// Like `draw_idle`, but prefers the members to which a connection is kept.
    pub(in super::super) fn draw_partner(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
        one_in: usize,
    ) -> Option<HashAndId> {
        let drawn = self.draw_idle(knowledge, now, excluded, one_in)?;
        Some(self.prefer_partner(knowledge, now, excluded, drawn))
    }

    /// Like `draw_live`, but prefers the members to which a connection is kept.
    pub(in super::super) fn draw_any_partner(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
        one_in: usize,
    ) -> Option<HashAndId> {
        let drawn = self.draw_live(knowledge, now, excluded, one_in)?;
        Some(self.prefer_partner(knowledge, now, excluded, drawn))
    }

    /// Returns a partner to dial instead of a random member, or that member if it becomes a partner or none will do. A
    /// busy partner will do only if the member or this node is busy too.
    ///
    /// Protocol: `partners`, `partner-change`.
    fn prefer_partner(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
        drawn: HashAndId,
    ) -> HashAndId {
        let (member, _) = drawn;
        // An unreachable member is drawn in order to try it.
        if !knowledge.pool.partners.are_used() || self.detector.is_unreachable(member) {
            return drawn;
        }

        let lost: Vec<NodeHash> =
            knowledge.pool.partners.iter().filter(|hash| !self.answers(knowledge, *hash)).collect();
        for partner in lost {
            knowledge.pool.partners.remove(partner);
        }
        if knowledge.pool.partners.adopt(member, knowledge.members.live_len() + 1) {
            return drawn;
        }

        let policy = knowledge.policy(now);
        let mut partners: Vec<NodeHash> =
            knowledge.pool.partners.iter().filter(|hash| !excluded.contains(hash)).collect();
        let are_all_busy = partners.iter().all(|partner| policy.spares(*partner));
        let takes_busy = are_all_busy && (policy.spares(member) || policy.may_use_spared());
        if !takes_busy {
            partners.retain(|partner| !policy.spares(*partner));
        }
        if let Some(&partner) = partners.get(knowledge.random.index(partners.len()))
            && let Some(id) = self.membership.table.id_of(partner)
        {
            return (partner, id.clone());
        }
        drawn
    }

    /// Returns whether a member is a gossip peer that is trusted, and has not failed to answer the last dial.
    fn answers(&self, knowledge: &Knowledge, member: NodeHash) -> bool {
        let Some((id, peer)) = self.membership.member(knowledge, member) else { return false };
        is_wanted(&knowledge.config, id, peer) && !peer.has_failed() && self.detector.trusts(member)
    }

    /// Returns this node's successor: the member that it calls in each round.
    pub(crate) fn successor(&self, knowledge: &Knowledge) -> Option<HashAndId> {
        self.answering_successor(knowledge, self.membership.own, 0)
    }

    /// Returns whether a member gets this node's calls, or is a partner.
    pub(crate) fn is_regular(&self, knowledge: &Knowledge, now: Instant, member: NodeHash) -> bool {
        knowledge.pool.partners.contains(member)
            || self.successor(knowledge).is_some_and(|(hash, _)| hash == member)
            || self.idle_successor(knowledge, now).is_some_and(|(hash, _)| hash == member)
    }
}
