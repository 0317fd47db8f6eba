//! Sends the probes of the members that have stopped answering.
//!
//! Besides random helpers, this node asks the members that know most: a silent member's successors in hash order. If
//! the member is alive and merely cannot be dialled, it still calls one of them in each round.

use alloc::vec::Vec;

use crate::dialect::tidings::detector::suspicions::{DueProbe, Hangup, ProbeSeries};
use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::{LIKELY_SUCCESSORS, MAX_PROBED_WITH_EXTRA_HELP, MAX_SILENT_FOR_SHORTCUTS};

impl Prober<'_> {
    /// Queues the probes that are due, directly and through other members.
    pub(super) fn send_probes(&mut self) {
        while let Some(hash) = self.detector.suspicions.pop_due_probe(self.at.now) {
            let Some(id) = self.membership.table.id_of(hash) else {
                self.detector.dismiss(hash);
                continue;
            };
            let (policy, refuses) = (self.knowledge.policy(self.at.now), self.expects_refusal(hash));
            let Some(DueProbe { begins_batch, is_direct, is_indirect }) =
                self.detector.suspicions.plan_probe(policy, hash, refuses)
            else {
                continue;
            };

            if is_direct {
                self.probe_once(hash, id);
            }
            if is_indirect {
                let helper = self.next_helper(hash);
                self.ask_about(hash, helper);
            }
            if begins_batch {
                self.ask_answering_successors(hash);
                self.ask_to_confirm(hash);
            }
        }
    }

    /// Asks the first of a member's successors that answer this node.
    fn ask_answering_successors(&mut self, hash: NodeHash) {
        let suspicions = &self.detector.suspicions;
        if suspicions.probing_len() <= MAX_PROBED_WITH_EXTRA_HELP
            && suspicions.series(hash).is_some_and(ProbeSeries::is_time_to_ask_successors)
        {
            for skipped in 0..self.policy().successors_to_ask() {
                if let Some(successor) = self.view().answering_successor(self.knowledge, hash, skipped) {
                    self.ask_about(hash, Some(successor));
                }
            }
        }
    }

    /// Asks further peers whether a member's process has ended. Its watcher asks for the confirmations that it still
    /// needs; any other node asks the peers that the member may call.
    fn ask_to_confirm(&mut self, member: NodeHash) {
        let Some(hangup) = self.member(member).and_then(|member| self.detector.suspicions.hangup(member)) else {
            // On a busy node, each helper's report takes seconds, so several helpers are asked at once.
            if self.is_urgent(self.is_refused_by(member)) {
                self.ask_more(member, self.helpers(member).collect(), 2 * Hangup::CONFIRMATIONS);
            }
            return self.ask_successors(member);
        };
        if self.detector.suspicions.probing_len() <= MAX_SILENT_FOR_SHORTCUTS {
            self.ask_more(member, hangup.confirmed_by().collect(), Hangup::CONFIRMATIONS);
        }
    }

    /// Asks random peers about a member, until there are `count` together with those in `asked`.
    fn ask_more(&mut self, member: NodeHash, mut asked: Vec<NodeHash>, count: usize) {
        asked.push(member);
        while asked.len() <= count {
            let Some(helper) = self.draw_helper(&asked) else { return };
            asked.push(helper.0);
            self.ask_about(member, Some(helper));
        }
    }

    /// Asks the peers that a member may call: several if its port refuses, and otherwise at most its watcher.
    fn ask_successors(&mut self, member: NodeHash) {
        let count = if self.detector.suspicions.undecided_len() > MAX_SILENT_FOR_SHORTCUTS {
            return;
        } else if self.is_refused_by(member) {
            LIKELY_SUCCESSORS
        } else if self.knowledge.config.detect_refusals
            && self.detector.suspicions.series(member).is_some_and(ProbeSeries::is_time_to_ask_successors)
        {
            1
        } else {
            return;
        };
        for (helper, id) in self.membership.table.successors(member, count) {
            if helper != self.membership.own && helper != member {
                self.ask_about(member, Some((helper, id.clone())));
            }
        }
    }
}
