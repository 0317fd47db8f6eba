//! Probes the members that other nodes have accused.
//!
//! An accuser may have been cut off, or may lie. So this node declares no member dead before its own probe has failed.
//! `suspicions/verification.rs` decides when each probe is due; this file sends them within the budget.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::dialect::tidings::detector::suspicions::Verification;
use crate::dialect::tidings::membership::{HashAndId, is_wanted};
use crate::dialect::tidings::{MemberRef, news::Change, view::View};
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::pacer::{Carrier, Dial};
use crate::wire::tidings::NodeHash;

use super::{Prober, find};

impl Prober<'_> {
    /// Probes the accused members whose turn has come.
    pub(crate) fn verify_accusations(&mut self) {
        while let Some(due) = self
            .detector
            .suspicions
            .pop_verification(self.knowledge.policy(self.at.now), |hash| find(self.membership, self.knowledge, hash))
        {
            match due {
                Verification::Probe(member) => self.send_verification(member),
                Verification::Spread(member) => self.news.note(self.at, member, Change::AccusedOrRefuted),
            }
        }
    }

    fn send_verification(&mut self, hash: NodeHash) {
        let Some(id) = self.membership.table.id_of(hash) else { return };
        let Knowledge { config, pacer, .. } = &*self.knowledge;

        // Two limits apply: the setting `probe_budget`, of which a fifth is left to other probes, and the pacer's
        // allowance for all dials of an overloaded node, of which half is left.
        let by_budget = Duration::from_millis(1_250) / config.detection.probe_budget.max(1);
        let by_allowance = pacer.pause_for(1, Carrier::Datagrams, config);
        self.detector.suspicions.note_verification_sent(self.at.now, hash, by_budget.max(by_allowance));

        // The probe also counts in the sample that shows whether this node is still cut off (`sampling.rs`), because a
        // busy node may be unable to afford any others.
        if self.detector.records.reach.is_minority() {
            self.detector.records.reach.probed(hash);
        }
        self.probe_once(hash, id);
    }

    /// Probes a dead member that a peer lists as live, while other accusations prove false.
    ///
    /// A busy node finds out too slowly that it is cut off, so after a partition it does not check its own verdicts
    /// again. The peer's sign of life is too old to refute them, and the peer may not meet the member again for many
    /// seconds.
    ///
    /// Protocol: `verify-again`.
    pub(crate) fn verify_disputed(&mut self, MemberRef { hash, id }: MemberRef<'_>) {
        if self.detector.suspicions.withholds(self.at.now) && !self.detector.suspicions.rechecks_verdict(hash) {
            // The probe is at a peer's prompting, so it ranks with indirect ones if it cannot be urgent.
            let dial = Dial::to(id, Purpose::Probe(hash)).with(Priority::Relay);
            self.knowledge.pacer.want_urgently(self.at.now, dial, &self.knowledge.config);
        }
    }

    /// Handles a probe that the member has not answered, whoever it was for.
    pub(super) fn probe_failed(&mut self, hash: NodeHash, sent: Instant) {
        self.detector.records.reach.record(hash, false);
        let (policy, has_refused) = (self.knowledge.policy(self.at.now), self.is_refused_by(hash));
        if self.detector.suspicions.note_probe_failed(policy, hash, sent, has_refused) {
            self.news.note(self.at, hash, Change::AccusedOrRefuted);
        }
    }
}

impl View<'_> {
    /// Returns a live member that has accused one of the many dead that this node is about to probe again. It was
    /// probably cut off too, and the two can share the results of their probes. Members that were not cut off never
    /// shared those verdicts, and need no such news.
    ///
    /// Protocol: `tell-accusers`.
    pub(crate) fn draw_fellow_accuser(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
    ) -> Option<HashAndId> {
        let policy = knowledge.policy(now);
        let mut accusers = self.detector.suspicions.accusers_of_rechecked(|accused| {
            let id = &self.membership.peer(knowledge, accused)?.evidence()?.detected_by;
            let (accuser, hash) = (knowledge.members.get(id)?, knowledge.hash_of(id));
            let is_spared = policy.spares(hash) && !policy.may_use_spared();
            let is_eligible = self.detector.answers(hash) && !is_spared && !excluded.contains(&hash);
            (is_eligible && is_wanted(&knowledge.config, id, accuser)).then(|| (hash, id.clone()))
        });
        if accusers.is_empty() {
            return None;
        }
        Some(accusers.swap_remove(knowledge.random.index(accusers.len())))
    }
}
