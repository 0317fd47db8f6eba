//! Probes members on behalf of other nodes, and handles the results of the indirect probes that this node has
//! requested.
//!
//! The helper does not keep the requester waiting. It answers the request at once, probes the member, and then dials
//! the requester with the result. It reports failures too, as Lifeguard's nack does, so the requester counts only
//! reported failures, and never a helper's silence.

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::MemberRef;
use crate::dialect::tidings::membership::Sender;
use crate::exchange::{Priority, Purpose};
use crate::pacer::Dial;
use crate::wire::tidings::{NodeHash, ProbeOutcome, Report};

use super::Prober;
use super::records::Undelivered;

impl Prober<'_> {
    /// Queues a probe of `target` on behalf of the sender, unless it is one of the two. Returns a report, of a failure,
    /// if this node has fetched the whole member table and does not know `target`, or cannot afford the probe while its
    /// own are failing.
    ///
    /// Protocol: `unknown-target`.
    pub(crate) fn relay(&mut self, target: NodeHash, from: Sender<'_>) -> Option<Report> {
        let asked_by = from.hash;
        if target == self.membership.own || target == asked_by {
            return None;
        }

        let Some((id, _)) = self.membership.member(self.knowledge, target) else {
            if !self.view().has_table(self.knowledge, self.at.now) {
                return None;
            }
            // An unknown target is not a member, or has only just joined. It may have moved, or another run may
            // have its name. Report a failure, or a requester that missed the change would wait for one for ever.
            return Some(Report::of(target, false, self.at.now, self.at.now));
        };

        // This node's answer to the request carries the accusation, which is all that the sender needs.
        let is_settled = self.detector.suspicions.is_accused(target)
            && self.detector.suspicions.may_spread(target)
            && self.expects_refusal(target);
        if is_settled && !self.policy().may_probe_freely() {
            return None;
        }

        let expects_refusal = from.extras.refusing.contains(target);
        let connects_at_once = self.skips_datagram(expects_refusal);
        let dial = Dial { expects_refusal, connects_at_once, ..Dial::to(id, Purpose::Relay { target, asked_by }) };
        self.want_for_probe(dial, expects_refusal);

        // A node that cannot afford the probe reports its own last failed one. Otherwise, if all nodes spent their
        // allowance or their budget on their own probes, no member's silence would ever get a second node's
        // confirmation.
        let series = self.detector.suspicions.series(target).filter(|series| series.unanswered() > 1)?;
        let (pacer, now) = (&self.knowledge.pacer, self.at.now);
        let is_spent = if self.policy().may_probe_freely() {
            pacer.holds_back_probes(now)
        } else {
            !pacer.admits(now, Priority::Relay)
        };
        is_spent.then(|| Report::of(target, false, series.own_failed_at(), self.at.now))
    }

    /// Queues a dial that tells `asked_by` the result of the probe that it asked for.
    pub(super) fn report(&mut self, target: NodeHash, asked_by: NodeHash, is_alive: bool, at: Instant) {
        if let Some(id) = self.membership.table.id_of(asked_by) {
            let dial = Dial::to(id, Purpose::Report { to: asked_by, target, is_alive, at });
            self.want_for_probe(dial, self.is_refused_by(target));
        }
    }

    /// Handles the result of a probe that the sender made for this node. `has_dialled` says whether the sender has
    /// opened this exchange. If a later message of the sender has arrived first, this one `is_overtaken`: it may be
    /// minutes old, so a success in it only prompts a question.
    pub(crate) fn hear_report_of_probe(
        &mut self,
        from: Sender<'_>,
        Report { target, outcome }: Report,
        has_dialled: bool,
        is_overtaken: bool,
    ) {
        let Some(id) = self.membership.table.id_of(target).cloned() else { return };
        self.note_answer(from.hash);

        let sent = match outcome {
            ProbeOutcome::Alive { age_ms } => {
                let seen = from.instant(age_ms);
                let round = self.knowledge.config.gossip_interval;
                if !is_overtaken && !self.detector.predates_verdict(target, seen, round) {
                    self.hear_alive(from, MemberRef { hash: target, id: &id }, seen);
                }
                // Nobody knows how long an opening message was in transit, so its sign of life may be dated too early
                // to clear the member. Ask again: an answer is never older than its question.
                if has_dialled && !self.detector.trusts(target) && !self.view().is_dead(self.knowledge, target) {
                    self.ask_about(target, Some((from.hash, from.id.clone())));
                }
                return;
            }
            // A failure dates from when the probe was sent, which was at least `age_ms` ago.
            ProbeOutcome::Failed { age_ms } => LastSeen::at(self.at.now).instant() - Duration::from_millis(age_ms),
        };

        if has_dialled && from.extras.refusing.contains(target) {
            self.detector.suspicions.confirm_refusal(target, from.hash, sent);
        }
        self.count_failure(target, sent, Some(from.hash));
    }

    /// Removes and returns an undelivered result for the requester `to`.
    pub(crate) fn take_undelivered(&mut self, to: NodeHash) -> Option<Report> {
        let position = self.detector.records.undelivered.iter().position(|report| report.to == to)?;
        let Undelivered { target, is_alive, at, .. } = self.detector.records.undelivered.remove(position)?;
        Some(Report::of(target, is_alive, at, self.at.now))
    }
}
