//! Decides when a suspect is dead.
//!
//! Each node makes its own verdict. It waits until the suspect has been silent for long enough, has had time to refute
//! the accusation, and has failed this node's own probe. [`Policy::patience`] says how much longer to wait if this node
//! or the suspect is overloaded.

use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::health::Policy;
use crate::wire::tidings::NodeHash;

use super::constants::{FINAL_CHECK_INTERVAL, MAX_FINAL_CHECK_SUSPECTS, REVIEW_INTERVAL};
use super::state::{Basis, Input, OwnProbe, Suspicion};
use super::table::Timer;
use super::{Member, Suspicions};

impl Suspicions {
    /// Sets the timers of a new suspect, and returns when its verdict is normally due. `is_called` says whether members
    /// dial this node.
    pub(super) fn plan_verdict(
        &mut self,
        policy: Policy<'_>,
        member: NodeHash,
        suspicion: Suspicion,
        is_called: bool,
    ) -> Instant {
        let due = self.earliest_verdict(policy, member, suspicion);
        self.table.set(Timer::Verdict, member, due);
        // Plan to ask peers for a refutation just before the verdict. With many suspects, only a node that nobody dials
        // does so, because no news of a refutation would reach it.
        if self.suspects_len() <= MAX_FINAL_CHECK_SUSPECTS || !is_called {
            self.table.set(Timer::FinalCheck, member, due - FINAL_CHECK_INTERVAL * policy.planned_final_checks());
        }
        due
    }

    /// Makes the next verdict that is due, and returns its member. `active` is the present time on the clock that
    /// leaves out pauses, and `find` looks a member up.
    pub(crate) fn judge_next<'a>(
        &mut self,
        policy: Policy<'_>,
        active: Instant,
        find: impl Fn(NodeHash) -> Option<Member<'a>>,
    ) -> Option<NodeHash> {
        while let Some((set_for, hash)) = self.table.pop(Timer::Verdict, policy.now) {
            let Some((member, suspicion)) = find(hash).zip(self.table.suspicion(hash)) else { continue };
            let due = self.verdict_due(policy, active, member, suspicion);
            if due <= policy.now {
                self.judge(policy, member, set_for);
                return Some(hash);
            }
            self.table.set(Timer::Verdict, hash, due.min(policy.now + REVIEW_INTERVAL));
        }
        None
    }

    /// Returns when the verdict on a suspect is due, if nothing else happens. It is the latest of five times.
    ///
    /// Protocol: `verdict`, `lone-accuser`.
    fn verdict_due(&self, policy: Policy<'_>, active: Instant, member: Member<'_>, suspicion: Suspicion) -> Instant {
        // The member has been silent for long enough, and a refutation has had time to arrive.
        let silent_since = suspicion.silent_since.max(member.peer.pulse.last_seen());
        let earliest = self.earliest_verdict(policy, member.hash, Suspicion { silent_since, ..suspicion });

        // If overload may explain the silence, the member has had more time for each of the two.
        let (mut queued, mut slow) = (Instant::ZERO, Instant::ZERO);
        if let Some(since) = member.silent_since_if_overloaded() {
            let settled_at = match suspicion.own_probe {
                OwnProbe::Failed { at, was_withheld: false } => Some(earliest.max(at)),
                _ => None,
            };
            let patience = policy.patience(member.hash, silent_since.instant(), settled_at);
            queued = patience.after_accusation.map_or(queued, |time| suspicion.heard_at + time);
            slow = patience.silence.map_or(slow, |time| since.plus(time).instant());
        }

        // This process has run for a while since its pause.
        let rested = policy.verdicts_resume_at(active);

        // This node's own probe has failed, or is waived. The end of a partition loads all members, so after a withheld
        // accusation the answer may only be late.
        let verified = match suspicion.own_probe {
            OwnProbe::Failed { at, was_withheld: true } => at + policy.time_to_refute(),
            OwnProbe::Pending { deadline, .. } if self.waiver(policy, member, suspicion).is_none() => deadline,
            _ => Instant::ZERO,
        };

        earliest.max(queued).max(slow).max(rested).max(verified)
    }

    /// Returns when the verdict comes on a healthy node, if this node's probe fails in time.
    pub(super) fn earliest_verdict(&self, policy: Policy<'_>, member: NodeHash, suspicion: Suspicion) -> Instant {
        let times = self.damping.multiplier(policy.now, member) * if suspicion.is_lone { 2 } else { 1 };
        let silent = suspicion.silent_since.plus(policy.config.detection.suspicion_time * times).instant();
        silent.max(suspicion.heard_at + policy.time_to_refute())
    }

    /// Returns why a verdict needs no probe of this node's at the moment. A waiver ends with its reason.
    ///
    /// Each reason lies with this node. What peers say of the member is never enough, because one of them may lie.
    pub(super) fn waiver(&self, policy: Policy<'_>, member: Member<'_>, suspicion: Suspicion) -> Option<Basis> {
        let OwnProbe::Pending { deadline, withheld_since } = suspicion.own_probe else { return None };

        if !policy.config.allows_dial(member.id.gossip_advertise_addr()) {
            Some(Basis::CannotProbe)
        } else if deadline <= policy.now {
            Some(Basis::Deadline)
        } else {
            let is_likely_killed =
                member.silent_since_if_overloaded().is_none() && policy.now < self.believes_refusals_until;
            (!policy.may_probe_freely() && is_likely_killed && withheld_since.is_none()).then_some(Basis::OtherRefusal)
        }
    }

    /// Makes the verdict on a suspect as of `at`, and notes what entitles this node to it.
    pub(super) fn judge(&mut self, policy: Policy<'_>, member: Member<'_>, at: Instant) {
        let basis = self.table.suspicion(member.hash).and_then(|suspicion| match suspicion.own_probe {
            OwnProbe::Failed { .. } => Some(Basis::FailedProbe),
            _ if suspicion.role.is_some() && member.has_refused(policy.config) => Some(Basis::FailedProbe),
            _ => self.waiver(policy, member, suspicion),
        });
        self.table.apply(member.hash, Input::Verdict { at, basis });
    }

    /// Makes a verdict without any probe, because this process keeps stalling.
    pub(crate) fn judge_while_stalled(&mut self, now: Instant, member: NodeHash) {
        self.table.apply(member, Input::Verdict { at: now, basis: Some(Basis::Stalled) });
    }

    /// Returns the next suspect that this node should ask its peers about, because its verdict is near and a refutation
    /// may not have arrived. `may_miss_news` says whether this node has a reason of its own to fear that.
    ///
    /// Protocol: `final-check`.
    pub(crate) fn pop_final_check(&mut self, policy: Policy<'_>, may_miss_news: impl Fn() -> bool) -> Option<NodeHash> {
        while let Some((_, member)) = self.table.pop(Timer::FinalCheck, policy.now) {
            if (may_miss_news() || policy.needs_final_check()) && !self.has_verdict(member) {
                if policy.repeats_final_check(member) && self.suspects_len() <= MAX_FINAL_CHECK_SUSPECTS {
                    self.table.set(Timer::FinalCheck, member, policy.now + FINAL_CHECK_INTERVAL);
                }
                return Some(member);
            }
        }
        None
    }

    /// Returns whether a relayed sign of life is too old to overturn a verdict on `member`.
    ///
    /// Each slow relay dates an accusation earlier, until the member's real last sign of life seems to refute it. But
    /// the failure came before this node heard of it, and every verdict waits at least a `round` from then.
    ///
    /// Protocol: `stay-dead`.
    pub(crate) fn predates_verdict(&self, member: NodeHash, seen: LastSeen, round: Duration) -> bool {
        self.table.verdict_at(member).is_some_and(|verdict_at| seen.silence(verdict_at) >= round)
    }
}

impl Member<'_> {
    /// Returns the start of a suspect's silence, or `None` if overload does not explain it: the suspect's port refuses
    /// connections, or another run has taken its name elsewhere.
    pub(super) fn silent_since_if_overloaded(self) -> Option<LastSeen> {
        let has_replacement = self.peer.liveness_report().is_replaced() && self.peer.claimant().is_some();
        if has_replacement || self.is_said_to_refuse() {
            return None;
        }
        Some(self.peer.liveness_report().standing()?.silent_since)
    }
}
