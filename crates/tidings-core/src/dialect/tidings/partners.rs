//! Draws partners: the members to which this node keeps connections.

use alloc::vec::Vec;

use crate::basics::time::Instant;
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use super::membership::{Drawn, is_wanted};
use super::view::View;

impl View<'_> {
    /// Like `draw_idle`, but prefers the members to which a connection is kept.
    pub(super) fn draw_partner(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        but: &[NodeHash],
        one_in: usize,
    ) -> Option<Drawn> {
        let drawn = self.draw_idle(knowledge, now, but, one_in)?;
        Some(self.prefer_partner(knowledge, now, but, drawn))
    }

    /// Like `draw_live`, but prefers the members to which a connection is kept.
    pub(super) fn draw_any_partner(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        but: &[NodeHash],
        one_in: usize,
    ) -> Option<Drawn> {
        let drawn = self.draw_live(knowledge, now, but, one_in)?;
        Some(self.prefer_partner(knowledge, now, but, drawn))
    }

    /// Returns a partner to dial instead of a random member, or that member if it becomes a partner or none will do. A
    /// busy partner will do only if the member or this node is busy too.
    fn prefer_partner(&self, knowledge: &mut Knowledge, now: Instant, but: &[NodeHash], drawn: Drawn) -> Drawn {
        // An unreachable member is drawn in order to try it.
        if !knowledge.pool.partners.are_used() || self.detection.one_way.is_unreachable(drawn.0) {
            return drawn;
        }
        let mut partners: Vec<NodeHash> = knowledge.pool.partners.iter().collect();
        for lost in partners.extract_if(.., |partner| !self.answers(knowledge, *partner)).collect::<Vec<_>>() {
            knowledge.pool.partners.remove(lost);
        }
        if knowledge.pool.partners.adopt(drawn.0, knowledge.members.live_len() + 1) {
            return drawn;
        }
        let is_idle = |member: &NodeHash| !self.detection.busy.is_spared(now, *member);
        partners.retain(|partner| !but.contains(partner));
        if partners.iter().any(is_idle) || (is_idle(&drawn.0) && !knowledge.pacer.is_busy(now)) {
            partners.retain(is_idle);
        }
        let partner = partners.get(knowledge.random.index(partners.len()));
        partner.and_then(|hash| Some((*hash, self.membership.table.id_of(*hash)?.clone()))).unwrap_or(drawn)
    }

    /// Returns whether a member is live and has not failed to answer the last dial.
    fn answers(&self, knowledge: &Knowledge, member: NodeHash) -> bool {
        let peer = self.membership.table.id_of(member).and_then(|id| Some((id, knowledge.members.get(id)?)));
        peer.is_some_and(|(id, peer)| is_wanted(&knowledge.config, id, peer) && !peer.has_failed())
            && !self.detection.is_in_doubt(member)
    }

    /// Returns this node's successor: the member that it calls in each round.
    pub(crate) fn successor(&self, knowledge: &Knowledge) -> Option<Drawn> {
        self.answering_successor(knowledge, self.membership.own, 0)
    }

    /// Returns whether this node dials a member so often that a connection to it is worth keeping.
    pub(crate) fn is_regular(&self, knowledge: &Knowledge, now: Instant, member: NodeHash) -> bool {
        let is_it = |drawn: Option<Drawn>| drawn.is_some_and(|(hash, _)| hash == member);
        knowledge.pool.partners.contains(member)
            || is_it(self.successor(knowledge))
            || is_it(self.idle_successor(knowledge, now))
    }
}
