//! Decides how patient this node is before a verdict.
//!
//! A suspect may be silent only because it or this node is short of processor time, or because a link is full. It then
//! gets longer to answer. [`Policy::patience`] decides how much longer.

use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;
use crate::config::Config;
use crate::health::constants::{
    FINAL_CHECK_CERTAINTY, MAX_FINAL_CHECK_PEERS, MIN_TIME_TO_REFUTE, PATIENT_SILENCE_FACTOR, PATIENT_TIMEOUT_FACTOR,
};

use super::Policy;

/// The longer waits that a suspect gets. Both are `None` if neither it nor this node is overloaded.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// The verdict comes no sooner than this after the accusation has arrived.
    pub(crate) after_accusation: Option<Duration>,
    /// The verdict needs a silence of at least this length.
    pub(crate) silence: Option<Duration>,
}

/// The probe of a suspect whose answers are probably late. It is sent so that it fails just when the verdict is due.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeferredProbe {
    /// The silence after which the verdict is due.
    pub(crate) silence: Duration,
    /// How long the probe takes to fail.
    pub(crate) timeout: Duration,
}

/// When an accused member's datagrams count as signs of life only with a fresh token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenDemand {
    /// This node would read the reply too late.
    Never,
    /// Only after the verdict, because loss or lateness may explain the silence.
    OnceDead,
    /// Also once this node's own probe has failed. Many accusations are false at the moment.
    OnceVerified,
    Always,
}

/// Returns the minimum time from an accusation to the verdict. The news of a refutation occasionally misses a node, so
/// one of that node's regular exchanges must fit in between.
pub(in crate::health) fn time_to_refute(config: &Config) -> Duration {
    MIN_TIME_TO_REFUTE.max(config.gossip_interval * 3 / 2)
}

impl Policy<'_> {
    /// Returns the time that every suspect gets to refute an accusation.
    pub(crate) fn time_to_refute(self) -> Duration {
        time_to_refute(self.config)
    }

    /// Returns the longer waits for a suspect that has been silent `since` then. `settled_at` is when the verdict would
    /// be due on a healthy node, if this node's own probe has failed.
    pub(crate) fn patience(self, member: NodeHash, since: Instant, settled_at: Option<Instant>) -> Patience {
        let congestion = &self.health.congestion;
        // The first accusation of a storm comes before any refutation has shown the congestion.
        let may_queue = congestion.may_delay(self.now, member, since);

        // The news of a real death can fill a thin link, and the congestion that follows does not explain the silence.
        let is_explained_by_link =
            congestion.congested_since(self.now).is_some_and(|began| settled_at.is_none_or(|settled| began <= settled));
        Patience {
            after_accusation: may_queue.then(|| self.time_to_refute() * 2),
            silence: (self.expects_lateness(Some(member)) || is_explained_by_link).then(|| self.patient_silence()),
        }
    }

    /// Returns how to put off this node's own probe of a suspect, if it should. A busy member has usually refuted the
    /// accusation by then, and a probe from every node would overwhelm it.
    pub(crate) fn deferred_probe(self, member: NodeHash) -> Option<DeferredProbe> {
        self.expects_lateness(Some(member)).then(|| DeferredProbe {
            silence: self.patient_silence(),
            timeout: self.config.detection.probe_timeout * PATIENT_TIMEOUT_FACTOR,
        })
    }

    fn patient_silence(self) -> Duration {
        self.config.detection.suspicion_time * PATIENT_SILENCE_FACTOR
    }

    /// Returns what a watcher adds to its wait for a killed member's call. On a lossy network, that call may need
    /// several tries.
    pub(crate) fn extra_wait_for_call(self) -> Duration {
        self.config.detection.suspicion_time.mul_f64(self.health.loss.failure_ratio())
    }

    /// Returns when an accused member must show that it also receives datagrams.
    pub(crate) fn token_demand(self, member: NodeHash) -> TokenDemand {
        if self.is_busy() {
            TokenDemand::Never
        } else if self.health.loss.is_heavy() || self.may_be_busy(Some(member)) {
            TokenDemand::OnceDead
        } else if self.is_throttled() {
            TokenDemand::OnceVerified
        } else {
            TokenDemand::Always
        }
    }

    // ---- after a pause of this process ----

    /// Returns the earliest time for any verdict. `active` is the present time on the clock that leaves out pauses.
    pub(crate) fn verdicts_resume_at(self, active: Instant) -> Instant {
        self.now + self.health.pauses.until_verdicts(active)
    }

    /// Returns whether a member's silence from `then` on is evidence. It is not if this process was paused since.
    pub(crate) fn counts_silence_since(self, then: Instant) -> bool {
        self.health.pauses.woke_at() <= then
    }

    /// Returns whether the news of something that happened `then` may arrive late through this node's own fault.
    pub(crate) fn tolerates_late_news_of(self, then: Instant) -> bool {
        self.health.pauses.has_stalled_since(then)
    }

    /// Returns whether this node may declare a long-silent member dead without any probe. Stalls must have prevented
    /// all verdicts for half a grace period.
    pub(crate) fn may_judge_without_probe(self) -> bool {
        self.health.pauses.stalled_for(self.now) >= self.config.failure_detector.dead_node_grace_period / 2
    }

    // ---- final checks: questions to peers just before a verdict ----

    /// Returns whether this node must ask for refutations, even if peers can dial it.
    pub(crate) fn needs_final_check(self) -> bool {
        self.is_busy() || self.health.loss.is_noticeable()
    }

    /// Returns how many peers a final check asks: so many that one is likely to answer.
    pub(crate) fn final_check_peers(self) -> u32 {
        let is_enough = |peers: &u32| f64::from(*peers) * self.evidence_per_failure() >= FINAL_CHECK_CERTAINTY;
        (1..MAX_FINAL_CHECK_PEERS).find(is_enough).unwrap_or(MAX_FINAL_CHECK_PEERS)
    }

    /// Returns how many final checks to leave time for.
    pub(crate) fn planned_final_checks(self) -> u32 {
        if self.health.loss.is_heavy() { 2 } else { 1 }
    }

    /// Returns whether to keep asking until the verdict. Under heavy loss, a single final check leaves too much to
    /// chance.
    pub(crate) fn repeats_final_check(self, member: NodeHash) -> bool {
        self.health.loss.is_heavy() && !self.holds_back(Some(member))
    }
}
