//! Decides when a suspect is dead.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen, Moment};
use crate::config::Config;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::wire::tidings::NodeHash;

use super::case::MAX_CASES_WITH_EXTRA_PROBES;
use super::damping::MAX_MULTIPLIER;
use super::doubt::{Basis, Input, OwnProbe, Suspicion};
use super::doubts::Timer;
use super::{Detection, Prober};

/// The minimum time until a verdict, after hearing an accusation.
const MIN_TIME_TO_REFUTE: Duration = Duration::from_millis(1_500);

/// The time that peers get to answer a last call.
pub(super) const LAST_CALL_INTERVAL: Duration = Duration::from_millis(500);

/// A verdict that is not due yet is reviewed this often, because the pace and the waivers change.
pub(super) const REVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// An accused member, with all that its verdict depends on.
#[derive(Clone, Copy)]
pub(super) struct Suspect<'a> {
    pub(super) member: NodeHash,
    pub(super) id: &'a NodeId,
    pub(super) peer: &'a Peer,
    pub(super) suspicion: Suspicion,
}

/// Returns the minimum time from an accusation to the verdict. The news of a refutation occasionally misses a node, so
/// one of that node's regular exchanges must fit in between.
pub(super) fn time_to_refute(config: &Config) -> Duration {
    MIN_TIME_TO_REFUTE.max(config.gossip_interval * 3 / 2)
}

impl Detection {
    /// Returns when the verdict on a suspect is due, if nothing else happens. It is the latest of five times.
    ///
    /// Protocol: `verdict`, `lone-accuser`.
    pub(super) fn verdict_due(&self, knowledge: &Knowledge, at: Moment, suspect: Suspect<'_>) -> Instant {
        let Suspect { member, peer, suspicion, .. } = suspect;
        let suspicion_time = knowledge.config.detection.suspicion_time;
        let time_to_refute = time_to_refute(&knowledge.config);

        // The member has been silent for long enough, and a refutation has had time to arrive.
        let silent_since = suspicion.silent_since.max(peer.pulse.last_seen());
        let earliest =
            self.earliest_verdict(&knowledge.config, at.now, member, Suspicion { silent_since, ..suspicion });

        // The first accusation of a storm comes before any refutation has made this node patient.
        let may_queue = slow_since(peer).is_some() && self.congestion.may_delay(at.now, member, silent_since.instant());
        let queued = if may_queue { suspicion.heard_at + time_to_refute * 2 } else { Instant::ZERO };

        // That time is for the member's own refutation. The news of a real death can fill a thin link, and the congestion
        // that follows does not explain the silence.
        let pace = self.pace(knowledge, at.now, Some(member));
        let is_congested_late = matches!(suspicion.own_probe, OwnProbe::Failed { at: failed_at, was_withheld: false }
            if self.congestion.congested_since(at.now) > Some(earliest.max(failed_at)));

        // If this node is patient, the member has been silent for `MAX_MULTIPLIER` times the usual suspicion.
        let slow_since = slow_since(peer).filter(|_| pace.expects_lateness || (pace.is_patient && !is_congested_late));
        let slow = slow_since.map_or(Instant::ZERO, |since| since.plus(suspicion_time * MAX_MULTIPLIER).instant());

        // This process has run for a while since its pause.
        let rested = at.now + self.rests_until.saturating_duration_since(at.active);

        // This node's own probe has failed, or is waived. The end of a cut loads all members, so after a withheld
        // accusation the answer may only be late.
        let verified = match suspicion.own_probe {
            OwnProbe::Failed { at, was_withheld: true } => at + time_to_refute,
            OwnProbe::Pending { deadline, .. } if self.waiver(knowledge, at.now, suspect).is_none() => deadline,
            _ => Instant::ZERO,
        };

        earliest.max(queued).max(slow).max(rested).max(verified)
    }

    /// Returns when the verdict comes at a normal pace, if this node's probe fails in time.
    pub(super) fn earliest_verdict(
        &self,
        config: &Config,
        now: Instant,
        member: NodeHash,
        suspicion: Suspicion,
    ) -> Instant {
        let times = self.damping.multiplier(now, member) * if suspicion.is_lone { 2 } else { 1 };
        let silent = suspicion.silent_since.plus(config.detection.suspicion_time * times).instant();
        silent.max(suspicion.heard_at + time_to_refute(config))
    }

    /// Returns why a verdict needs no probe of this node's at the moment. A waiver ends with its reason.
    ///
    /// Each reason lies with this node. What peers say of the member is never enough, because one of them may lie.
    pub(super) fn waiver(&self, knowledge: &Knowledge, now: Instant, suspect: Suspect<'_>) -> Option<Basis> {
        let Suspect { member, id, peer, suspicion } = suspect;
        let OwnProbe::Pending { deadline, withheld_since } = suspicion.own_probe else { return None };

        if !knowledge.config.allows_dial(id.gossip_advertise_addr()) {
            Some(Basis::CannotProbe)
        } else if deadline <= now {
            Some(Basis::Deadline)
        } else {
            let is_starved = self.pace(knowledge, now, Some(member)).is_cpu_starved;
            let is_likely_killed = slow_since(peer).is_none() && now < self.believes_refusals_until;
            (is_starved && is_likely_killed && withheld_since.is_none()).then_some(Basis::OtherRefusal)
        }
    }
}

impl Prober<'_> {
    pub(super) fn suspect(&self, member: NodeHash) -> Option<Suspect<'_>> {
        let (id, peer) = self.membership.member(self.knowledge, member)?;
        Some(Suspect { member, id, peer, suspicion: self.detection.doubts.suspicion(member)? })
    }

    /// Declares dead the next member whose verdict is due. Returns whether there was one.
    pub(crate) fn judge_next(&mut self) -> bool {
        while let Some((set_for, member)) = self.detection.doubts.pop(Timer::Verdict, self.at.now) {
            let Some(suspect) = self.suspect(member) else { continue };
            let due = self.detection.verdict_due(self.knowledge, self.at, suspect);
            if due <= self.at.now {
                self.judge(member, set_for, self.basis(member));
                return true;
            }
            self.detection.doubts.set(Timer::Verdict, member, due.min(self.at.now + REVIEW_INTERVAL));
        }
        false
    }

    /// Returns what would entitle this node to a verdict now.
    pub(super) fn basis(&self, member: NodeHash) -> Option<Basis> {
        let suspect = self.suspect(member)?;
        match (suspect.suspicion.own_probe, suspect.suspicion.role) {
            (OwnProbe::Failed { .. }, _) => Some(Basis::FailedProbe),
            (_, Some(_)) if self.is_refused_by(member) => Some(Basis::FailedProbe),
            _ => self.detection.waiver(self.knowledge, self.at.now, suspect),
        }
    }

    /// Declares a suspect dead as of `at`.
    pub(super) fn judge(&mut self, member: NodeHash, at: Instant, basis: Option<Basis>) {
        self.detection.doubts.apply(member, Input::Verdict { at, basis });
        if let Some(id) = self.membership.table.id_of(member) {
            self.declare_dead(id);
        }
    }

    pub(super) fn declare_dead(&mut self, id: &NodeId) {
        let (members, mut env) = self.knowledge.members(self.at);
        members.declare_dead(&mut env, id);
    }

    /// Asks peers about the suspects whose verdicts are near, if this node may have missed a refutation. It asks so many
    /// that one is likely to answer. Under heavy loss, even that is left to chance, so it asks again until the verdict.
    ///
    /// Protocol: `last-call`.
    pub(crate) fn make_last_calls(&mut self) {
        while let Some((_, member)) = self.detection.doubts.pop(Timer::LastCall, self.at.now) {
            let Detection { doubts, links, one_way, .. } = &*self.detection;
            let is_called = one_way.is_called(self.at.now, self.knowledge.config.gossip_interval);
            let misses_news =
                !is_called || one_way.has_unreachable() || self.pace(None).is_cpu_starved || links.is_lossy();
            if misses_news && doubts.verdict_at(member).is_none() {
                let helpers = (1..8).find(|asked| f64::from(*asked) * links.worth() >= 2.0).unwrap_or(8);
                // A refutation spreads only among the nodes that have heard the accusation, so its source is asked first.
                let source = self.peer(member).and_then(Peer::evidence).map(|evidence| &evidence.detected_by);
                let source = source.filter(|id| self.knowledge.members.is_live(id));
                let mut source = source.map(|id| (self.knowledge.hash_of(id), id.clone()));
                for _ in 0..helpers {
                    let helper = source.take().or_else(|| self.next_helper(member));
                    self.ask_about(member, helper);
                }

                let is_among_few = self.detection.doubts.suspects_len() <= MAX_CASES_WITH_EXTRA_PROBES;
                if self.detection.links.loses_much() && is_among_few && !self.pace(Some(member)).is_slow {
                    self.detection.doubts.set(Timer::LastCall, member, self.at.now + LAST_CALL_INTERVAL);
                }
            }
        }
    }
}

/// Returns the start of a suspect's silence, or `None` if slowness does not explain it: the suspect's port refuses
/// connections, or another run has taken its name elsewhere.
pub(super) fn slow_since(peer: &Peer) -> Option<LastSeen> {
    let has_replacement = peer.account().is_replaced() && peer.challenger().is_some();
    if has_replacement || peer.evidence().is_some_and(|evidence| evidence.port_refuses) {
        return None;
    }
    Some(peer.account().standing()?.silent_since)
}
