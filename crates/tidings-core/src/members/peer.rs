//! Another node as known here: its signs of life, its key-values, and what was reported about it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::num::NonZeroU32;
use core::time::Duration;

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::config::settings::ReportedSettings;
use crate::members::claimant::Claimant;
use crate::members::contact::Failure;
use crate::members::ended::{EndedRun, RunId};
use crate::members::leave_report::LeaveReport;
use crate::members::precedence::{Provenance, Standing};
use crate::members::proof::LastProof;
use crate::members::pulse::Pulse;
use crate::members::{Env, NodeReport};
use crate::reconcile::Known;
use crate::state::{LEFT_KEY, NodeState};
use crate::status::snapshot::Liveness;
use crate::suspicion::evidence::Evidence;
use crate::suspicion::{Accusation, LivenessReport, PhiDetector};

mod life;

pub(super) use life::Finding;
use life::Life;

/// This node's record of another node: the run that holds its name.
///
/// Every node keeps one for each member, so it must stay small. Rarely used fields are in [`ColdFields`].
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Peer {
    /// The run number; `None` if the peer is not known to be a tidings node.
    run: Option<Run>,
    /// The round-trip time of the last answered exchange, in microseconds.
    pub(super) round_trip: Option<NonZeroU32>,
    /// The settings that the peer last reported.
    pub(super) settings: Option<Arc<ReportedSettings>>,
    pub(crate) pulse: Pulse,
    /// See [`LivenessReport`].
    pub(crate) incarnation: u64,
    /// The highest version heard of. The replica is complete only up to `state.max_version()`.
    pub(crate) heard_version: u64,
    pub(crate) state: Arc<NodeState>,
    /// Cached from `state`, as is `last_gc_version`. Every exchange reads both, and would otherwise have to load many
    /// peers' states from memory.
    pub(crate) complete_version: u64,
    pub(crate) last_gc_version: u64,
    cold: Option<Box<ColdFields>>,
    /// Only [`Peer::transition`] changes it, and with it `since`, `was_live` and the evidence.
    life: Life,
    /// When the state shown to users last changed.
    since: Instant,
    /// The peer's last proof that it is running.
    proof: LastProof,
    /// Whether the peer has proved its run number itself. If so, a second-hand report about the run number is ignored.
    run_is_proved: bool,
    /// Whether a second-hand report about the peer exceeded the limits, so that this node has to ask the peer itself.
    pub(crate) is_doubted: bool,
    farewell: Farewell,
    /// Whether this node first heard of the peer from the peer itself.
    pub(super) spoke: bool,
    /// Whether `NodeJoined` was ever emitted for the peer.
    was_live: bool,
    /// Whether users were told of the peer's key-values, possibly without a `NodeJoined`.
    pub(super) keys_reported: bool,
}

/// Whether a peer's key-values contain a farewell (`LEFT_KEY`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Farewell {
    Absent,
    Unconfirmed,
    /// The peer sent the farewell itself, or has since failed to answer.
    Confirmed,
}

/// The fields that few peers need: those that replaced another run or have a claimant, those that are accused or
/// unreachable, and those that involve aiocluster nodes.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ColdFields {
    /// The run that held the name before. Its record is among the ended runs.
    pub(super) predecessor: Option<RunId>,
    /// Another run that claims the name.
    pub(super) claimant: Option<Box<Claimant>>,
    /// See [`LivenessReport`]. A refuted accusation is dropped.
    pub(super) accusation: Option<Accusation>,
    pub(super) replaced: Option<u64>,
    /// Why the peer is shown as suspect or dead.
    pub(super) evidence: Option<Evidence>,
    /// When the peer has left, if it is listed so. Unlike a sign of life, this is an estimate.
    left_at: Option<LastSeen>,
    /// The last report that the peer has left, even if it proved false.
    pub(super) leave_report: Option<LeaveReport>,
    /// Why the last dial failed.
    pub(super) failure: Option<Failure>,
    /// Why the last connection failed. An answer in a datagram leaves this alone.
    pub(super) connection_failure: Option<Failure>,
    /// Whether the peer was forgotten and has come back.
    pub(super) has_returned: bool,
    /// Whether the peer had ended when this node learned of it.
    pub(super) is_fetched: bool,
    /// The version up to which the peer's key-values may be sent to unmarked peers.
    released_version: Option<u64>,
    /// How much of this node's state the peer has, by its own last report.
    pub(crate) holding: Option<Holding>,
    /// When an aiocluster node last relayed a report about the peer (in active time).
    pub(super) relayed_at: Option<Instant>,
}

impl ColdFields {
    fn is_empty(&self) -> bool {
        matches!(
            self,
            ColdFields {
                predecessor: None,
                claimant: None,
                accusation: None,
                replaced: None,
                left_at: None,
                leave_report: None,
                evidence: None,
                failure: None,
                connection_failure: None,
                has_returned: false,
                is_fetched: false,
                released_version: None,
                holding: None,
                relayed_at: None,
            }
        )
    }
}

/// How much of this node's own state a peer has.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Holding {
    /// The version of this node's state that the peer has.
    pub(crate) version: u64,
    /// When the peer last reported it (in active time).
    pub(crate) said_at: Instant,
    /// Since when the peer has been behind without making progress.
    pub(crate) behind_since: Option<Instant>,
}

impl Peer {
    /// Creates the record of a newly heard-of node. `no_state` is the shared empty state.
    pub(super) fn new(env: &Env<'_>, report: &NodeReport<'_>, no_state: Arc<NodeState>) -> Peer {
        Peer::with_pulse(env, Pulse::new(env, report), report.run, no_state)
    }

    fn with_pulse(env: &Env<'_>, pulse: Pulse, run: Option<Run>, state: Arc<NodeState>) -> Peer {
        Peer {
            run,
            round_trip: None,
            settings: None,
            pulse,
            incarnation: 0,
            heard_version: 0,
            state,
            complete_version: 0,
            last_gc_version: 0,
            cold: None,
            life: Life::Silent,
            since: env.now,
            proof: LastProof::default(),
            run_is_proved: false,
            is_doubted: false,
            farewell: Farewell::Absent,
            spoke: false,
            was_live: false,
            keys_reported: false,
        }
    }

    /// Returns what to remember of this run when `claimant` replaces it.
    pub(super) fn replaced_by(&self, env: &Env<'_>, claimant: &Claimant) -> EndedRun {
        let proof = claimant.proof.in_force(env.active, env.detector.max_interval());
        let at = if proof > Some(Proof::Presence) {
            Some(env.now)
        } else if self.is_alive(env) {
            None
        } else {
            self.liveness_report().standing().map(|accusation| accusation.failed_at.instant())
        };
        EndedRun::replaced(self.pulse.heartbeat(), self.incarnation, at, claimant.conflict_reported)
    }

    /// Creates the record of a claimant that replaces the run `old`.
    pub(super) fn succeeding(env: &Env<'_>, claimant: Claimant, old: RunId, no_state: Arc<NodeState>) -> Peer {
        Peer {
            heard_version: claimant.heard_version,
            proof: claimant.proof,
            cold: Some(Box::new(ColdFields { predecessor: Some(old), ..ColdFields::default() })),
            ..Peer::with_pulse(env, claimant.pulse, claimant.run, no_state)
        }
    }

    /// Creates the record of the current run `old` under its new id, after it changed its advertised address.
    pub(super) fn moved(env: &Env<'_>, claimant: &Claimant, old_run: RunId, old: &Peer) -> Peer {
        let mut pulse = old.pulse.clone();
        pulse.go_on_as(env, &claimant.pulse, old.life.is_condemned());
        let heard_version = old.heard_version.max(claimant.heard_version);
        let cold = old.cold.as_deref().cloned().unwrap_or_default();
        Peer {
            pulse,
            heard_version,
            proof: claimant.proof,
            cold: Some(Box::new(ColdFields {
                predecessor: Some(old_run),
                claimant: None,
                accusation: None,
                replaced: None,
                evidence: None,
                failure: None,
                connection_failure: None,
                ..cold
            })),
            // The accusation, the proof and the doubt applied to the old address.
            life: old.life.after(&Finding::Cleared),
            run_is_proved: false,
            is_doubted: false,
            ..old.clone()
        }
    }

    pub(super) fn cold(&self) -> Option<&ColdFields> {
        self.cold.as_deref()
    }

    /// Returns the rarely used fields, allocating them if necessary.
    pub(crate) fn cold_mut(&mut self) -> &mut ColdFields {
        self.cold.get_or_insert_default()
    }

    /// Runs `clear` on the rarely used fields, and frees them if all are empty afterwards.
    pub(super) fn clear_cold<T: Default>(&mut self, clear: impl FnOnce(&mut ColdFields) -> T) -> T {
        let Some(cold) = &mut self.cold else { return T::default() };
        let cleared = clear(cold);
        if cold.is_empty() {
            self.cold = None;
        }
        cleared
    }

    /// Returns the run that held the name before.
    pub(super) fn predecessor(&self) -> Option<&RunId> {
        self.cold()?.predecessor.as_ref()
    }

    /// Returns the run that claims this peer's name, if any.
    pub(crate) fn claimant(&self) -> Option<&Claimant> {
        self.cold()?.claimant.as_deref()
    }

    /// Returns the claimant of the current run `id` if it is a later generation that is reported as live, unless both
    /// are known to keep running.
    pub(crate) fn likely_successor(&self, id: &NodeId) -> Option<&Claimant> {
        self.claimant().filter(|claimant| {
            let is_later = claimant.id.generation_id() > id.generation_id();
            is_later && claimant.pulse.is_by_verdict() && !claimant.conflict_reported
        })
    }

    pub(super) fn claimant_mut(&mut self) -> Option<&mut Claimant> {
        self.cold.as_mut()?.claimant.as_deref_mut()
    }

    pub(super) fn take_claimant(&mut self) -> Option<Box<Claimant>> {
        self.clear_cold(|cold| cold.claimant.take())
    }

    /// Returns how much of this node's state the peer has, by its own last report.
    pub(crate) fn holding(&self) -> Option<Holding> {
        self.cold.as_ref()?.holding
    }

    /// Returns when an aiocluster node last relayed a report about the peer (in active time).
    pub(super) fn relayed_at(&self) -> Option<Instant> {
        self.cold.as_ref()?.relayed_at
    }

    /// Returns the version up to which the peer's key-values may be sent to unmarked peers.
    pub(crate) fn released_version(&self) -> Option<u64> {
        self.cold.as_ref()?.released_version
    }

    /// Sets the version up to which the peer's key-values may be sent to unmarked peers; `None` if there are none.
    pub(super) fn release(&mut self, version: Option<u64>) {
        if version.is_some() || self.cold.is_some() {
            self.cold_mut().released_version = version;
        }
    }

    /// Returns the settings that the peer last reported.
    pub(crate) fn settings(&self) -> Option<ReportedSettings> {
        self.settings.as_deref().copied()
    }

    /// Returns when the state shown to users last changed.
    pub(crate) fn since(&self) -> Instant {
        self.since
    }

    /// Returns since when this process has surely been listed here, or `None` if another may have taken its place.
    pub(crate) fn listed_since(&self) -> Option<Instant> {
        self.claimant().is_none().then_some(self.since)
    }

    /// Returns what this node tells others about the peer's liveness.
    pub(crate) fn liveness_report(&self) -> LivenessReport {
        let accusation = self.cold().and_then(|cold| cold.accusation);
        let replaced = self.cold().and_then(|cold| cold.replaced);
        LivenessReport { incarnation: self.incarnation, seen: self.pulse.last_seen(), accusation, replaced }
    }

    /// Merges a liveness report that another node sent. The accusation is stored only if it stands. The peer's life
    /// does not change here.
    pub(super) fn merge(&mut self, env: &Env<'_>, reported: LivenessReport) {
        let mut liveness_report = self.liveness_report();
        liveness_report.merge(reported);
        self.incarnation = liveness_report.incarnation;
        self.pulse.see(liveness_report.seen, env.speaker);
        if liveness_report.standing().is_some() {
            let cold = self.cold_mut();
            cold.accusation = liveness_report.accusation;
            cold.replaced = liveness_report.replaced;
        }
    }

    /// Switches from verdicts to heartbeats.
    pub(super) fn go_by_heartbeats(&mut self, env: &Env<'_>) {
        self.pulse.go_by_heartbeats(env, self.life.is_condemned());
    }

    /// Updates the cached fields after a change of the key-values.
    pub(super) fn follow_state(&mut self) {
        self.complete_version = self.state.max_version();
        self.last_gc_version = self.state.last_gc_version();
        self.farewell = match self.state.get(LEFT_KEY) {
            Some(_) => self.farewell.max(Farewell::Unconfirmed),
            None => Farewell::Absent,
        };
    }

    /// Returns whether a reader with these versions of the peer has nothing to learn from this node, as is usual.
    pub(crate) fn has_nothing_above(&self, known: Known) -> bool {
        self.complete_version <= known.complete_version && self.last_gc_version <= known.last_gc_version
    }

    /// Returns whether the peer was heard of but has not been live yet. Unlike `!was_live()`, this is false for a peer
    /// that has left or was fetched as an ended member.
    pub(crate) fn was_never_live(&self) -> bool {
        self.liveness() == Liveness::Dead && !self.has_ended()
    }

    /// Returns whether the peer is live, and nothing puts that in question.
    pub(super) fn stays_live(&self, env: &Env<'_>) -> bool {
        let is_accused = self.cold().is_some_and(|cold| cold.accusation.is_some());
        self.life == Life::Live && !self.is_leaving() && !is_accused && self.pulse.is_alive(env)
    }

    /// Returns whether the peer was ever live here.
    pub(crate) fn was_live(&self) -> bool {
        self.was_live
    }

    /// Returns whether the peer has recently answered at its advertised address, or shown its certificate.
    pub(crate) fn answers(&self, active: Instant, config: &Config) -> bool {
        self.proof.in_force(active, config.max_interval()) > Some(Proof::Presence)
    }

    /// Returns the versions of the replica.
    pub(crate) fn replica(&self) -> Known {
        Known::new(self.complete_version, self.last_gc_version)
    }

    /// Returns whether the peer has ever answered at its advertised address, or shown its certificate.
    pub(crate) fn has_proved_itself(&self) -> bool {
        self.run_is_proved
    }

    /// Returns whether an aiocluster node has recently relayed a report about the peer.
    pub(super) fn is_relayed(&self, env: &Env<'_>) -> bool {
        self.relayed_at().is_some_and(|at| !env.detector.is_long_after(at, env.active))
    }

    /// Returns whether a farewell of the peer is known, confirmed or not.
    pub(crate) fn is_leaving(&self) -> bool {
        self.farewell != Farewell::Absent
    }

    pub(super) fn is_farewell_confirmed(&self) -> bool {
        self.farewell == Farewell::Confirmed
    }

    /// Confirms the peer's farewell, if there is one.
    pub(super) fn confirm_farewell(&mut self) {
        if self.is_leaving() {
            self.farewell = Farewell::Confirmed;
        }
    }

    /// Returns whether the peer has an unconfirmed farewell but is still live, so that the farewell may be forged.
    pub(crate) fn has_doubtful_farewell(&self) -> bool {
        self.farewell == Farewell::Unconfirmed && self.liveness() == Liveness::Live
    }

    /// Returns whether `run` is a different process than the one known here. aiocluster relays carry no run numbers.
    pub(crate) fn is_other_run(&self, run: Option<Run>) -> bool {
        Run::differ(self.run, run)
    }

    /// Updates the peer's run number and proof from a report, first-hand or relayed. A relay can only fill in a missing
    /// run number. Once the peer has proved itself, only its proved word changes the number.
    pub(super) fn hear_who_it_is(&mut self, env: &Env<'_>, report: &NodeReport<'_>) {
        let is_own_word = matches!(report.provenance, Provenance::Own(_));
        self.proof.hear(env.active, env.detector.max_interval(), report.provenance);
        self.is_doubted &= !report.provenance.is_proved();
        self.run_is_proved |= report.provenance.is_proved();
        // An unproved message must not erase the run number: a member without one is never probed, and would wait for a
        // verdict for ever. A real aiocluster node proves itself, which first switches the dialect from verdicts to
        // heartbeats.
        let needs_proof = self.run_is_proved || self.pulse.is_by_verdict();
        if report.provenance.is_proved() || (is_own_word && !needs_proof) {
            self.run = report.run;
        } else if !self.run_is_proved {
            self.run = self.run.or(report.run);
        }
    }

    /// Turns the peer into an aiocluster node.
    #[cfg(test)]
    pub(crate) fn be_python(&mut self) {
        self.run = None;
    }

    pub(crate) fn run(&self) -> Option<Run> {
        self.run
    }

    /// Returns whether the peer is known to be a tidings node rather than an aiocluster node.
    pub(crate) fn is_marked(&self) -> bool {
        self.run.is_some()
    }

    /// Returns whether the peer is still running: it has a recent sign of life and, if it is listed as left, has
    /// outlived its farewell. Earlier signs of life prove nothing: they may be relayed late, and a leaving node keeps
    /// answering until its farewell is over.
    pub(super) fn goes_on(&self, env: &Env<'_>) -> bool {
        !self.life.is_condemned()
            && self.pulse.beats_now(env)
            && (self.liveness() != Liveness::Left || self.outlives_farewell(env.config))
    }

    /// Returns until when a live peer's relayed farewell is not believed, however long the peer has been silent (in
    /// active time). If heartbeats decide, only a round asks the peer, so one must come first.
    pub(super) fn farewell_doubted_until(&self, env: &Env<'_>) -> Option<Instant> {
        let is_asked_in_round = self.has_doubtful_farewell() && !self.pulse.is_by_verdict();
        if !is_asked_in_round {
            return None;
        }
        let farewell = self.state.get_versioned(LEFT_KEY)?;
        let until = farewell.changed_at + env.config.gossip_interval * 3 / 2;
        if until > env.now { Some(env.active + until.saturating_duration_since(env.now)) } else { None }
    }

    /// Returns whether the peer is listed as left but was seen alive after its farewell must have ended. The farewell
    /// may then be forged.
    ///
    /// Protocol: `stay-left`.
    pub(crate) fn outlives_farewell(&self, config: &Config) -> bool {
        self.liveness() == Liveness::Left
            && self.pulse.last_seen() > LastSeen::at(self.since + config.longest_farewell())
    }

    /// Returns the peer's standing against a claimant.
    pub(super) fn standing<'a>(&self, id: &'a NodeId, env: &Env<'_>) -> Standing<'a> {
        let proof = self.proof.in_force(env.active, env.detector.max_interval());
        // A new current run gets time for the heartbeats that make it live.
        let beats = self.is_new(env) || (self.is_alive(env) && self.liveness() != Liveness::Left);
        Standing { id, run: self.run, beats, seen: self.pulse.last_seen(), proof }
    }

    /// Returns whether the peer was never live, but has not held its name for long enough to count as silent.
    fn is_new(&self, env: &Env<'_>) -> bool {
        // Both times are needed: `first_heard` alone would count the peer's time as a claimant, and `since` alone
        // would count a pause of this process.
        let has_had_time = env.detector.is_long_after(self.pulse.first_heard(), env.active)
            && env.detector.is_long_after(self.since, env.now);
        self.was_never_live() && (self.is_alive(env) || !has_had_time)
    }

    /// Returns whether this node no longer tells others of the peer: it has been silent for half the grace period.
    pub(crate) fn is_scheduled_for_deletion(&self, now: Instant, config: &Config) -> bool {
        let grace = config.failure_detector.dead_node_grace_period;
        self.liveness() != Liveness::Live && self.gone_for(now) >= grace / 2
    }

    /// Returns whether the peer should be forgotten: it has been silent for the whole grace period, or was never live
    /// and still shows no signs of life.
    pub(super) fn is_over(&self, env: &Env<'_>) -> bool {
        if self.liveness() == Liveness::Live {
            return false;
        }
        if self.was_never_live() {
            // A newly heard-of peer gets time to send a heartbeat, however long the report may have been in transit.
            return (!self.is_alive(env) && self.pulse.has_had_its_time(env)) || self.pulse.is_over(env);
        }
        self.gone_for(env.now) >= env.config.failure_detector.dead_node_grace_period
    }

    /// Estimates when a peer left, just before it is listed so. This node has missed no news up to `informed_at`, so it
    /// would have heard of an earlier leave.
    ///
    /// Protocol: `grace-start`.
    pub(super) fn date_farewell(&mut self, informed_at: LastSeen) {
        let left_at = match (self.liveness(), self.liveness_report().standing()) {
            (Liveness::Left, _) | (Liveness::Dead, None) => return,
            // A node that missed a farewell may find the member silent much later.
            (_, Some(accusation)) => accusation.silent_since.min(informed_at),
            (_, None) => informed_at,
        };
        self.cold_mut().left_at = Some(left_at);
    }

    /// Returns how long ago the peer ended. Without relayed heartbeats, the last sign of life known here may be much
    /// older than that.
    pub(crate) fn gone_for(&self, now: Instant) -> Duration {
        let ended_at = match self.liveness() {
            Liveness::Left => self.cold().and_then(|cold| cold.left_at),
            _ => self.liveness_report().standing().map(|accusation| accusation.silent_since),
        };
        let seen = self.pulse.last_seen();
        ended_at.map_or(seen, |ended_at| ended_at.max(seen)).silence(now)
    }

    /// Returns an upper bound on how long the peer has been silent.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        self.pulse.silence(now)
    }

    /// Returns the suspicion level. If probes decide liveness, this is 0 for a live peer and the strength of the
    /// evidence for a suspect.
    pub(crate) fn phi(&self, active: Instant, detector: &PhiDetector) -> Option<f64> {
        if !self.pulse.is_by_verdict() {
            return self.pulse.phi(active, detector);
        }
        if self.liveness() != Liveness::Live {
            return None;
        }
        match self.evidence() {
            Some(evidence) => evidence.strength,
            None => Some(0.0),
        }
    }

    /// Returns whether the peer is live but its phi is above two thirds of the threshold, or one third if it has a
    /// farewell. It will soon be declared dead, or its farewell believed.
    pub(crate) fn is_overdue(&self, active: Instant, detector: &PhiDetector) -> bool {
        let fraction = if self.is_leaving() { 1.0 / 3.0 } else { 2.0 / 3.0 };
        self.liveness() == Liveness::Live
            && self.phi(active, detector).is_some_and(|phi| phi > detector.phi_threshold() * fraction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node keeps one for each member, so a cluster of 5,000 has 25 million of them.
    #[test]
    fn member_overhead_is_at_most_128_bytes() {
        let of_state = size_of::<Arc<NodeState>>() + 2 * size_of::<u64>();
        assert!(size_of::<Peer>() <= 128 + of_state, "{}", size_of::<Peer>());
    }
}
