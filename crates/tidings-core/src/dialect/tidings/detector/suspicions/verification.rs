//! Checks accusations with this node's own probe, so that a partition does not harm the members that it does not touch.
//!
//! Members that are cut off together accuse all the others, and bring those accusations along when they return.
//! Hundreds of refutations cannot outrun the verdicts. So a verdict waits until this node's own probe has failed. Where
//! accusations have just proved false, the node also *withholds* the others: it does not pass them on until then.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;
use crate::health::Policy;
use crate::wire::tidings::NodeHash;

use super::constants::{
    FEW_ACCUSATIONS, MAX_ACCUSATIONS_SCANNED, MAX_WAIT_MULTIPLIER, RETRY_INTERVAL, REVIEW_INTERVAL, SAME_OUTAGE,
};
use super::state::{Basis, Input, OwnProbe, Suspicion};
use super::table::Timer;
use super::{Member, Suspicions};

/// An accusation that has proved false.
#[derive(Clone, Copy)]
pub(super) struct Refutation {
    pub(super) refuted: Suspicion,
    /// Whether the member is busy, and had no verdict yet.
    pub(super) was_only_late: bool,
}

/// What is due for an accused member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verification {
    /// Probe it, and then call [`Suspicions::note_verification_sent`].
    Probe(NodeHash),
    /// Pass its accusation on, which is not withheld any more.
    Spread(NodeHash),
}

impl Suspicions {
    /// Plans the probe of a new suspect, whose verdict is otherwise `due` then.
    pub(super) fn plan_verification(&mut self, policy: Policy<'_>, member: NodeHash, due: Instant, is_dubious: bool) {
        let Policy { now, config, .. } = policy;
        if is_dubious || self.withholds(now) {
            return self.withhold(config, now, member);
        }
        // With few suspects, probe just before the verdict. A refutation usually arrives by then, which saves the
        // member a probe from every node.
        let is_among_few = self.suspects_len() <= FEW_ACCUSATIONS;
        let probe_at = if is_among_few { now.max(due - config.detection.probe_timeout * 2) } else { now };
        self.table.set(Timer::Verify, member, probe_at);
    }

    /// Returns the next thing that is due for any accused member. `find` looks a member up.
    ///
    /// Protocol: `verify`.
    pub(crate) fn pop_verification<'a>(
        &mut self,
        policy: Policy<'_>,
        find: impl Fn(NodeHash) -> Option<Member<'a>>,
    ) -> Option<Verification> {
        let now = policy.now;
        while let Some((_, hash)) = self.table.pop(Timer::Verify, now) {
            let Some((member, suspicion)) = find(hash).zip(self.table.suspicion(hash)) else { continue };
            let OwnProbe::Pending { deadline, withheld_since } = suspicion.own_probe else { continue };
            let is_moot = self.has_verdict(hash) && withheld_since.is_none();

            match self.waiver(policy, member, suspicion) {
                _ if is_moot => self.table.apply(hash, Input::OwnProbe(OwnProbe::Skipped)),
                None => match deferred_until(policy, member, suspicion).filter(|at| now < *at) {
                    Some(at) => self.table.set(Timer::Verify, hash, at.min(now + REVIEW_INTERVAL)),
                    None => return Some(Verification::Probe(hash)),
                },
                Some(Basis::Deadline) => {}
                Some(_) => {
                    let is_news = self.set_own_probe(hash, OwnProbe::Pending { deadline, withheld_since: None });
                    self.table.set(Timer::Verify, hash, now + REVIEW_INTERVAL);
                    if is_news {
                        return Some(Verification::Spread(hash));
                    }
                }
            }
        }
        None
    }

    /// Records that a suspect's probe is queued. The probes of all suspects are `interval` apart on average.
    pub(crate) fn note_verification_sent(&mut self, now: Instant, member: NodeHash, interval: Duration) {
        self.table.space_verification(now, interval);
        self.table.set(Timer::Verify, member, now + RETRY_INTERVAL);
    }

    /// Handles a probe of this node's, sent at `sent`, that `member` has not answered or has refused. Returns whether
    /// its accusation is now to be passed on.
    #[must_use]
    pub(crate) fn note_probe_failed(
        &mut self,
        policy: Policy<'_>,
        member: NodeHash,
        sent: Instant,
        has_refused: bool,
    ) -> bool {
        let now = policy.now;
        if has_refused {
            self.believes_refusals_until = now + policy.config.detection.suspicion_time * MAX_WAIT_MULTIPLIER;
        }

        let Some(suspicion) = self.table.suspicion(member) else { return false };
        if !matches!(suspicion.own_probe, OwnProbe::Pending { withheld_since, .. } if withheld_since <= Some(sent)) {
            return false;
        }
        let is_news = self.set_own_probe(member, OwnProbe::Failed { at: now, was_withheld: suspicion.is_withheld() });
        let earliest = self.earliest_verdict(policy, member, suspicion);
        self.table.set(Timer::Verdict, member, earliest.max(now));
        is_news
    }

    /// Restarts the wait for a failed probe, because the member has answered. An accuser that keeps renewing its claim
    /// could otherwise outlast any number of answers.
    pub(crate) fn renew_deadline(&mut self, now: Instant, config: &Config, member: NodeHash) {
        let own_probe = self.table.suspicion(member).map(|suspicion| suspicion.own_probe);
        if let Some(OwnProbe::Pending { withheld_since, .. }) = own_probe {
            self.table.apply(member, Input::OwnProbe(OwnProbe::pending(now, withheld_since, config)));
        }
    }

    /// Records how far an accusation is verified. Returns whether that ends the withholding of a suspect's.
    fn set_own_probe(&mut self, member: NodeHash, own_probe: OwnProbe) -> bool {
        let was_spread = self.may_spread(member);
        self.table.apply(member, Input::OwnProbe(own_probe));
        !was_spread && self.may_spread(member) && !self.has_verdict(member)
    }

    // ---- withholding ----

    /// Returns whether new accusations are withheld at the moment.
    pub(crate) fn withholds(&self, now: Instant) -> bool {
        now < self.withholds_until
    }

    /// Withholds an accusation until a probe from `now` on has failed.
    fn withhold(&mut self, config: &Config, now: Instant, member: NodeHash) {
        // A suspect keeps its deadline, or endless refutations of others would postpone its verdict.
        let is_suspect = !self.has_verdict(member);
        let own_probe = match self.table.suspicion(member).map(|suspicion| suspicion.own_probe) {
            Some(OwnProbe::Pending { deadline, withheld_since: Some(_) }) if now < deadline || is_suspect => return,
            Some(OwnProbe::Pending { deadline, .. }) if is_suspect => {
                OwnProbe::Pending { deadline, withheld_since: Some(now) }
            }
            _ => OwnProbe::pending(now, Some(now), config),
        };
        self.table.apply(member, Input::OwnProbe(own_probe));

        // Shuffle the probes. In hash order, all nodes that were cut off together would probe the same members at once,
        // and could not learn from each other's results.
        let jitter = Duration::from_nanos(member.0.wrapping_mul(now.as_nanos() | 1) >> 44);
        self.table.set(Timer::Verify, member, now + jitter);
    }

    /// Returns whether this node trusts so few of the `live` members that the fault is probably on its side. In a
    /// cluster of two, a node cannot tell, and assumes that it is.
    pub(super) fn seems_cut_off(&self, now: Instant, live: usize) -> bool {
        let accused = self.table.suspicions().filter(|(_, it)| it.failed_at.silence(now) <= SAME_OUTAGE).count();
        let trusted = live.saturating_sub(self.undecided_len());
        live <= 1 || accused + self.probing_len() > trusted.max(1)
    }

    /// Draws the consequences of a refutation for the other accusations. If it was one of many, withholds those that
    /// are unverified. If this node was the one cut off, its own failed probes prove nothing either.
    ///
    /// Protocol: `withhold`, `verify-again`.
    pub(super) fn withhold_others(
        &mut self,
        policy: Policy<'_>,
        Refutation { refuted, was_only_late }: Refutation,
        live: usize,
        reaches_few: bool,
    ) {
        let Policy { now, config, .. } = policy;
        let until = now + config.detection.suspicion_time;
        if refuted.is_withheld() {
            self.withholds_until = until;
            return;
        }

        let alike = || self.table.suspicions().filter(|(_, it)| it.failed_at.plus(SAME_OUTAGE) >= refuted.failed_at);
        let accused = alike().count();
        if accused < FEW_ACCUSATIONS {
            return;
        }

        let was_cut_off = reaches_few || accused > live.saturating_sub(self.suspects_len());
        let withheld: Vec<NodeHash> = if was_cut_off {
            alike().map(|(member, _)| member).collect()
        } else if was_only_late {
            return;
        } else {
            self.table.suspicions().filter(|(_, it)| it.is_unverified()).map(|(member, _)| member).collect()
        };

        self.withholds_until = until;
        for member in &withheld {
            self.withhold(config, now, *member);
        }
        if was_cut_off {
            self.begin_recovery(now, &withheld);
        }
    }

    /// Returns the result of `accuser_of` for some of the dead members that this node is about to probe again. Returns
    /// none if there are only a few.
    pub(crate) fn accusers_of_rechecked<T>(&self, accuser_of: impl FnMut(NodeHash) -> Option<T>) -> Vec<T> {
        let unverified = self.table.suspicions().filter(|(_, it)| it.is_unverified()).take(MAX_ACCUSATIONS_SCANNED);
        let rechecked = unverified.map(|(member, _)| member).filter(|member| self.rechecks_verdict(*member));
        let accusers: Vec<T> = rechecked.filter_map(accuser_of).collect();
        if accusers.len() < FEW_ACCUSATIONS { Vec::new() } else { accusers }
    }
}

/// Returns until when to put off the probe of a suspect, if its answers are probably just late.
fn deferred_until(policy: Policy<'_>, member: Member<'_>, suspicion: Suspicion) -> Option<Instant> {
    let OwnProbe::Pending { deadline, withheld_since: None } = suspicion.own_probe else { return None };
    let (since, deferred) = member.silent_since_if_overloaded().zip(policy.deferred_probe(member.hash))?;

    // New accusations shorten the silence, but must not put the probe off until its deadline.
    let due = since.plus(deferred.silence).instant().min(deadline - policy.config.detection.suspicion_time);
    Some(due - deferred.timeout)
}
