//! Merges signs of life and accusations into a member's record.
//!
//! They come from peers, or from this node's own probes. If one changes the member's state, that is news for other
//! nodes. If a member proves to be alive although this node's dials fail, the fault is in the path between them.

use crate::basics::id::NodeId;
use crate::basics::time::LastSeen;
use crate::dialect::tidings::MemberRef;
use crate::dialect::tidings::detector::Context;
use crate::dialect::tidings::detector::suspicions::ProbeSeries;
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::news::Change;
use crate::knowledge::Knowledge;
use crate::suspicion::{Accuser, LivenessReport};
use crate::wire::tidings::NodeHash;

use super::Prober;

impl Prober<'_> {
    /// Records that a member was alive at `seen`, according to `from`.
    pub(crate) fn hear_alive(&mut self, from: Sender<'_>, member: MemberRef<'_>, seen: LastSeen) {
        if let Some(peer) = self.knowledge.members.get(member.id) {
            let reported = LivenessReport { seen, ..peer.liveness_report() };
            self.hear_liveness(member, reported, Some(from), None);
        }
    }

    /// Merges a report about a member, which is this node's own unless it comes `from` a peer. `by` is the accuser, if
    /// the report brings a new accusation. Queues any news that results. A member that is now trusted, although this
    /// node's dials have failed, is marked as unreachable and probed once more.
    pub(crate) fn hear_liveness(
        &mut self,
        MemberRef { hash, id }: MemberRef<'_>,
        reported: LivenessReport,
        from: Option<Sender<'_>>,
        by: Option<Accuser<'_>>,
    ) {
        let kept_failing = self.detector.suspicions.series(hash).is_some_and(ProbeSeries::keeps_failing);
        let was_suspected = self.detector.is_accused(hash);

        let (members, mut env) = match from {
            Some(from) => self.knowledge.members_reported_by(self.at, from.id, from.source),
            None => self.knowledge.members(self.at),
        };
        members.hear_liveness(&mut env, id, reported, by);
        let Knowledge { members, config, health, .. } = &mut *self.knowledge;
        let Some(peer) = members.get(id) else { return };

        if by.is_some()
            && let Some(accusation) = reported.accusation
            && peer.pulse.last_seen().is_later_than(accusation.failed_at)
        {
            // The accuser has to learn that the member was seen after the failure.
            self.news.note(self.at, hash, Change::AccusedOrRefuted);
        }
        if self.detector.follow(Context { now: self.at.now, config, health, live: members.live_len() }, hash, peer, by)
        {
            self.news.note(self.at, hash, Change::AccusedOrRefuted);
        }

        let was_shut = config.detect_refusals
            && !self.detector.is_unreachable(hash)
            && peer.shut_at().is_some_and(|then| was_suspected || peer.pulse.last_seen() > LastSeen::at(then));
        if (kept_failing || was_shut) && self.detector.trusts(hash) {
            // The member is alive but unreachable, or was unreachable until now.
            self.mark_unreachable(hash, id, 0);
            self.probe_once(hash, id);
        }
    }

    /// Marks a live member as unreachable. If it has never answered, the rounds that it has missed say nothing about
    /// the network, and stop counting as packet loss. So many of them were `uncounted` anyway.
    pub(super) fn mark_unreachable(&mut self, hash: NodeHash, id: &NodeId, uncounted: u8) {
        let missed = self.detector.records.one_way.mark_unreachable(hash);
        if self.knowledge.members.get(id).is_some_and(|peer| !peer.has_proved_itself()) {
            self.knowledge.health.take_back_losses(missed.saturating_sub(uncounted));
        }
    }

    /// Records that a member has answered this node, or done what it was asked.
    pub(super) fn note_answer(&mut self, by: NodeHash) {
        self.detector.records.answerers.add(self.at.now, by);
        self.detector.suspicions.note_answer(by);
    }

    /// Probes a member that is listed as left but still opens exchanges long afterwards. Its farewell may have been
    /// forged.
    pub(crate) fn check_farewell(&mut self, from: Sender<'_>) {
        if self.knowledge.members.get(from.id).is_some_and(|peer| peer.outlives_farewell(&self.knowledge.config)) {
            self.probe_once(from.hash, from.id);
        }
    }
}
