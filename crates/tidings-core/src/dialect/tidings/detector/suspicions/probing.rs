//! Moves a member into the state `Probing`, and schedules its probes.
//!
//! A member has left an exchange unanswered. That is no reason for an accusation yet, since a packet may have been
//! lost. So this node probes the member until it answers, or until its [`ProbeSeries`] has enough failures.

use crate::basics::time::Instant;
use crate::config::Config;
use crate::health::{LocalHealth, Policy};
use crate::wire::tidings::NodeHash;

use super::Suspicions;
use super::series::{ProbeSeries, Step};
use super::state::Input;
use super::table::Timer;

/// What to send when a member's next probe is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DueProbe {
    pub(crate) begins_batch: bool,
    /// Whether this node probes the member itself.
    pub(crate) is_direct: bool,
    /// Whether it asks another member to probe.
    pub(crate) is_indirect: bool,
}

impl Suspicions {
    /// Starts to probe a trusted member that has not answered an exchange from `sent`. `is_loss` says whether that
    /// exchange counts as packet loss, until the member turns out to be dead.
    pub(crate) fn begin_probing(
        &mut self,
        health: &mut LocalHealth,
        config: &Config,
        now: Instant,
        member: NodeHash,
        sent: Instant,
        is_loss: bool,
    ) {
        if self.is_trusted(member) {
            if is_loss {
                health.note_round_exchange(false);
            }
            let worth = health.policy(now, config).evidence_per_failure();
            self.start(now, member, ProbeSeries::new(sent, worth, is_loss, false));
        }
    }

    /// Starts to probe a trusted member that cannot be dialled, and has not called since it was `seen`.
    pub(crate) fn begin_probing_caller(&mut self, policy: Policy<'_>, member: NodeHash, seen: Instant) {
        if self.is_trusted(member) {
            self.start(policy.now, member, ProbeSeries::new(seen, policy.evidence_per_failure(), false, true));
        }
    }

    fn start(&mut self, now: Instant, member: NodeHash, series: ProbeSeries) {
        self.table.apply(member, Input::Missed(series));
        self.table.set(Timer::Probe, member, now);
    }

    /// Trusts a member again that is being probed.
    pub(crate) fn stop_probing(&mut self, member: NodeHash) {
        self.table.apply(member, Input::ProbingEnded);
    }

    /// Returns the next member whose probe is due. The caller must then call [`Self::plan_probe`], or dismiss the
    /// member.
    pub(crate) fn pop_due_probe(&mut self, now: Instant) -> Option<NodeHash> {
        self.table.pop(Timer::Probe, now).map(|(_, member)| member)
    }

    /// Returns what to send to a member whose probe is due, and schedules the next one. Returns `None` if probing has
    /// gone on for too long, and ends. A port that `refuses` answers at once, so it is never probed slowly.
    pub(crate) fn plan_probe(&mut self, policy: Policy<'_>, member: NodeHash, refuses: bool) -> Option<DueProbe> {
        let is_slow = policy.probes_slowly(member) && !refuses;
        let turn = self.series(member).and_then(|it| it.turn(policy.evidence_per_failure(), is_slow, policy.config));
        let Some(turn) = turn else {
            self.stop_probing(member);
            return None;
        };
        self.table.apply(member, Input::Probing(Step::Probed { per_batch: turn.per_batch }));
        self.table.set(Timer::Probe, member, policy.now + turn.interval);
        Some(turn.probe)
    }

    /// Records that `helper` was asked to probe a member.
    pub(crate) fn note_helper(&mut self, member: NodeHash, helper: NodeHash) {
        self.table.apply(member, Input::Probing(Step::Asked(helper)));
    }

    /// Adds a failed probe to a member's evidence. `relay` is the node that sent it, unless this node did.
    pub(crate) fn add_failure(&mut self, policy: Policy<'_>, member: NodeHash, sent: Instant, relay: Option<NodeHash>) {
        let worth = policy.evidence_per_failure();
        self.table.apply(member, Input::Probing(Step::Failed { sent, relay, worth }));
    }

    /// Records that a member has answered an earlier question.
    pub(crate) fn note_answer(&mut self, member: NodeHash) {
        self.table.apply(member, Input::Probing(Step::Answered));
    }

    /// Lets failures count from `end` on, by when the member is said to have ended.
    pub(crate) fn backdate(&mut self, member: NodeHash, end: Instant) {
        self.table.apply(member, Input::Probing(Step::EndedBy(end)));
    }
}
