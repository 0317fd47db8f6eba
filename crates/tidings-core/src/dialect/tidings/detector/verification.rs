//! Verifies accusations with this node's own probes, so that a fault does not harm the members that it does not touch.
//!
//! Members that are cut off together confirm each other's accusations of all the others, and bring them along when they
//! return. Hundreds of refutations cannot outrun the verdicts. So a verdict waits until this node's own probe has failed.
//! Where accusations have just proved false, the node also *withholds* others from its peers until then.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::{Config, DetectionConfig};
use crate::dialect::tidings::membership::{HashAndId, is_wanted};
use crate::dialect::tidings::{MemberRef, news::Change, view::View};
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::{Carrier, Dial};
use crate::suspicion::Account;
use crate::wire::tidings::NodeHash;

use super::damping::MAX_MULTIPLIER;
use super::doubt::{Basis, Input, OwnProbe, Suspicion};
use super::doubts::Timer;
use super::verdict::{REVIEW_INTERVAL, Suspect, slow_since, time_to_refute};
use super::waits::PATIENT_TIMEOUT_FACTOR;
use super::{Detection, Prober};

/// The longest wait for a probe to fail, in multiples of `suspicion_time`. A node may be unable to send any.
const MAX_WAIT_MULTIPLIER: u32 = 5;

/// A probe without a result is repeated after this time. The pacer may have dropped it.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Up to this many false accusations are refuted in time, and at little cost.
pub(super) const FEW_ACCUSATIONS: usize = 8;

/// The most accusations to examine for their accusers.
const MAX_ACCUSATIONS_SCANNED: usize = 64;

/// Accusations that are older than a refuted one by more than this have another cause.
const SAME_OUTAGE: Duration = Duration::from_secs(120);

impl OwnProbe {
    pub(super) fn pending(now: Instant, withheld_since: Option<Instant>, config: &Config) -> OwnProbe {
        OwnProbe::Pending { deadline: now + config.detection.suspicion_time * MAX_WAIT_MULTIPLIER, withheld_since }
    }
}

impl Detection {
    /// Plans the probe of a new suspect, whose verdict is otherwise `due` then.
    pub(super) fn plan_verification(
        &mut self,
        config: &Config,
        now: Instant,
        member: NodeHash,
        due: Instant,
        is_dubious: bool,
    ) {
        if is_dubious || now < self.reach.distrusts_until {
            return self.withhold(config, now, member);
        }
        // With few suspects, probe just before the verdict. A refutation usually arrives by then, which saves the
        // member a probe from every node.
        let is_among_few = self.doubts.suspects_len() <= FEW_ACCUSATIONS;
        let probe_at = if is_among_few { now.max(due - config.detection.probe_timeout * 2) } else { now };
        self.doubts.set(Timer::Verify, member, probe_at);
    }

    /// Withholds an accusation until a probe from `now` on has failed.
    fn withhold(&mut self, config: &Config, now: Instant, member: NodeHash) {
        // A suspect keeps its deadline, or endless refutations of others would postpone its verdict.
        let is_suspect = self.doubts.verdict_at(member).is_none();
        let own_probe = match self.doubts.suspicion(member).map(|suspicion| suspicion.own_probe) {
            Some(OwnProbe::Pending { deadline, withheld_since: Some(_) }) if now < deadline || is_suspect => return,
            Some(OwnProbe::Pending { deadline, .. }) if is_suspect => {
                OwnProbe::Pending { deadline, withheld_since: Some(now) }
            }
            _ => OwnProbe::pending(now, Some(now), config),
        };
        self.doubts.apply(member, Input::Probe(own_probe));

        // Shuffle the probes. In hash order, all nodes that were cut off together would probe the same members at once,
        // and could not learn from each other's results.
        let jitter = Duration::from_nanos(member.0.wrapping_mul(now.as_nanos() | 1) >> 44);
        self.doubts.set(Timer::Verify, member, now + jitter);
    }

    /// Returns whether so many members are in doubt that the fault is probably on this node's side. In a cluster of
    /// two, a node cannot tell, and assumes that it is.
    pub(super) fn seems_cut_off(&self, knowledge: &Knowledge, now: Instant) -> bool {
        let accused = self.doubts.suspicions().filter(|(_, it)| it.failed_at.silence(now) <= SAME_OUTAGE).count();
        let live = knowledge.members.live_len();
        let trusted = live.saturating_sub(self.doubts.undecided_len());
        live <= 1 || self.reach.is_failing() || accused + self.doubts.cases_len() > trusted.max(1)
    }

    /// Handles the refutation of an accusation. If it was one of many, withholds those that are unverified. If this
    /// node was the one cut off, its own failed dials prove nothing either.
    ///
    /// Protocol: `withhold`, `verify-again`.
    pub(super) fn doubt_accusations(
        &mut self,
        knowledge: &Knowledge,
        now: Instant,
        hash: NodeHash,
        account: Account,
        refuted: Suspicion,
        was_dead: bool,
    ) {
        let config = &knowledge.config;
        let pace = self.pace(knowledge, now, Some(hash));
        // Slow relays date a true accusation so early that the member's last sign of life seems to refute it. A busy node
        // cannot afford to probe all suspects for that.
        let is_convincing = was_dead || account.has_denied() || account.seen.silence(now) < time_to_refute(config);
        if !is_convincing && pace.is_cpu_starved {
            return;
        }

        let until = now + config.detection.suspicion_time;
        if refuted.is_withheld() {
            self.reach.distrusts_until = until;
            return;
        }

        let alike = || self.doubts.suspicions().filter(|(_, it)| it.failed_at.plus(SAME_OUTAGE) >= refuted.failed_at);
        let accused = alike().count();
        if accused < FEW_ACCUSATIONS {
            return;
        }

        let unaccused = knowledge.members.live_len().saturating_sub(self.doubts.suspects_len());
        let was_cut_off = self.reach.is_failing() || accused > unaccused;
        let doubted: Vec<NodeHash> = if was_cut_off {
            alike().map(|(member, _)| member).collect()
        } else if !was_dead && pace.spares_member {
            // A busy member really did answer late, so its refutation casts no doubt on other accusations.
            return;
        } else {
            self.doubts.suspicions().filter(|(_, it)| it.is_unverified()).map(|(member, _)| member).collect()
        };

        self.reach.distrusts_until = until;
        for member in &doubted {
            self.withhold(config, now, *member);
        }
        if was_cut_off {
            self.begin_retrial(now, &doubted);
        }
    }
}

impl View<'_> {
    /// Returns a live member that has accused one of the many whose verdicts this node now doubts. It was probably cut
    /// off too, and the two can share the results of their probes. Those are no news to other members.
    ///
    /// Protocol: `tell-accusers`.
    pub(crate) fn draw_fellow_accuser(
        &self,
        knowledge: &mut Knowledge,
        now: Instant,
        excluded: &[NodeHash],
    ) -> Option<HashAndId> {
        let Detection { doubts, one_way, busy, .. } = self.detection;
        let mut accusers = Vec::new();
        for (hash, suspicion) in doubts.suspicions().filter(|(_, it)| it.is_unverified()).take(MAX_ACCUSATIONS_SCANNED)
        {
            if suspicion.is_withheld()
                && doubts.verdict_at(hash).is_some()
                && let Some(evidence) = self.membership.peer(knowledge, hash).and_then(Peer::evidence)
                && let Some(accuser) = knowledge.members.get(&evidence.detected_by)
                && is_wanted(&knowledge.config, &evidence.detected_by, accuser)
            {
                accusers.push((knowledge.hash_of(&evidence.detected_by), evidence.detected_by.clone()));
            }
        }

        accusers.retain(|(hash, _)| {
            let answers = !self.detection.doubts.contains(*hash) && !one_way.is_unreachable(*hash);
            let is_spared = busy.is_spared(now, *hash) && !self.detection.pace(knowledge, now, None).is_cpu_starved;
            answers && !is_spared && !excluded.contains(hash)
        });
        if accusers.len() < FEW_ACCUSATIONS {
            return None;
        }
        Some(accusers.swap_remove(knowledge.random.index(accusers.len())))
    }
}

impl Prober<'_> {
    /// Probes the accused members whose turn has come.
    ///
    /// Protocol: `verify`.
    pub(crate) fn verify_accusations(&mut self) {
        let now = self.at.now;
        while let Some((_, hash)) = self.detection.doubts.pop(Timer::Verify, now) {
            let Some(suspect @ Suspect { suspicion, .. }) = self.suspect(hash) else { continue };
            let OwnProbe::Pending { deadline, withheld_since } = suspicion.own_probe else { continue };
            let waiver = self.detection.waiver(self.knowledge, now, suspect);
            let is_moot = self.detection.doubts.verdict_at(hash).is_some() && withheld_since.is_none();

            match waiver {
                _ if is_moot => self.set_own_probe(hash, OwnProbe::Skipped),
                None => match self.patient_probe_at(suspect).filter(|at| now < *at) {
                    Some(at) => self.detection.doubts.set(Timer::Verify, hash, at.min(now + REVIEW_INTERVAL)),
                    None => self.send_verification(hash),
                },
                Some(Basis::Deadline) => {}
                Some(_) => {
                    self.set_own_probe(hash, OwnProbe::Pending { deadline, withheld_since: None });
                    self.detection.doubts.set(Timer::Verify, hash, now + REVIEW_INTERVAL);
                }
            }
        }
    }

    /// Probes a dead member that a peer lists as live, while other accusations prove false.
    ///
    /// A CPU-starved node finds out too slowly that it is cut off, so it returns with verdicts that it does not doubt. The
    /// peer's sign of life is too old to refute them, and the peer may not meet the member again for many seconds.
    ///
    /// Protocol: `verify-again`.
    pub(crate) fn verify_disputed(&mut self, MemberRef { hash, id }: MemberRef<'_>) {
        if self.at.now < self.detection.reach.distrusts_until && !self.detection.doubts_verdict(hash) {
            let dial = Dial::to(id, Purpose::Probe(hash)).with(Priority::Relay);
            self.knowledge.pacer.want_urgently(self.at.now, dial, &self.knowledge.config);
        }
    }

    /// Returns when to probe a suspect whose answers are probably late: so that the probe fails just when the verdict is
    /// due. A busy member has usually refuted the accusation by then, and a probe from every node would overwhelm it.
    fn patient_probe_at(&self, Suspect { member, peer, suspicion, .. }: Suspect<'_>) -> Option<Instant> {
        let OwnProbe::Pending { deadline, withheld_since: None } = suspicion.own_probe else { return None };
        let since = slow_since(peer).filter(|_| self.pace(Some(member)).expects_lateness)?;

        // New accusations shorten the silence, but must not put the probe off until its deadline.
        let DetectionConfig { suspicion_time, probe_timeout, .. } = self.knowledge.config.detection;
        let due = since.plus(suspicion_time * MAX_MULTIPLIER).instant().min(deadline - suspicion_time);
        Some(due - probe_timeout * PATIENT_TIMEOUT_FACTOR)
    }

    /// Restarts the wait for a failed probe, because the member has answered. An accuser that keeps renewing its claim
    /// could otherwise outlast any number of answers.
    pub(super) fn renew_deadline(&mut self, hash: NodeHash) {
        let own_probe = self.detection.doubts.suspicion(hash).map(|suspicion| suspicion.own_probe);
        if let Some(OwnProbe::Pending { withheld_since, .. }) = own_probe {
            let renewed = OwnProbe::pending(self.at.now, withheld_since, &self.knowledge.config);
            self.detection.doubts.apply(hash, Input::Probe(renewed));
        }
    }

    fn send_verification(&mut self, hash: NodeHash) {
        let Some(id) = self.membership.table.id_of(hash) else { return };
        let Knowledge { config, pacer, .. } = &*self.knowledge;

        // Leave a fifth of the budget to cases, and half of a limited allowance to other dials.
        let by_budget = Duration::from_millis(1_250) / config.detection.probe_budget.max(1);
        let by_allowance = pacer.pause_for(1, Carrier::Datagrams, config);
        self.detection.doubts.space_verification(self.at.now, by_budget.max(by_allowance));
        self.detection.doubts.set(Timer::Verify, hash, self.at.now + RETRY_INTERVAL);

        // The probe also counts in the sample of reach, because after a cut a busy node may be unable to afford any
        // others.
        if self.detection.reach.is_minority() {
            self.detection.reach.probed(hash);
        }
        self.probe_once(hash, id);
    }

    /// Handles a probe that the member has not answered, whoever it was for.
    pub(super) fn probe_failed(&mut self, hash: NodeHash, sent: Instant) {
        self.detection.reach.record(hash, false);
        if self.is_refused_by(hash) {
            let suspicion_time = self.knowledge.config.detection.suspicion_time;
            self.detection.believes_refusals_until = self.at.now + suspicion_time * MAX_WAIT_MULTIPLIER;
        }

        let Some(suspicion) = self.detection.doubts.suspicion(hash) else { return };
        if matches!(suspicion.own_probe, OwnProbe::Pending { withheld_since, .. } if withheld_since <= Some(sent)) {
            self.set_own_probe(hash, OwnProbe::Failed { at: self.at.now, was_withheld: suspicion.is_withheld() });
            let earliest = self.detection.earliest_verdict(&self.knowledge.config, self.at.now, hash, suspicion);
            self.detection.doubts.set(Timer::Verdict, hash, earliest.max(self.at.now));
        }
    }

    /// Records how far an accusation is verified, and spreads one that is no longer withheld.
    fn set_own_probe(&mut self, hash: NodeHash, own_probe: OwnProbe) {
        let doubts = &mut self.detection.doubts;
        let was_spread = doubts.may_spread(hash);
        doubts.apply(hash, Input::Probe(own_probe));
        if !was_spread && doubts.may_spread(hash) && doubts.verdict_at(hash).is_none() {
            self.news.note(self.at, hash, Change::Judged);
        }
    }
}
