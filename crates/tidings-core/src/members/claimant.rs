//! A second process that uses a member's name.
//!
//! That happens when a member restarts or moves, and when two hosts are given the same name. Each process is a *run*.
//! This node lists only the name's current run, and tracks the other one as the *claimant* until it wins the name or
//! goes away.

use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::members::precedence::{Provenance, Standing};
use crate::members::proof::LastProof;
use crate::members::pulse::Pulse;
use crate::members::{Env, NodeReport};

/// The maximum number of members whose votes on a conflict are remembered.
const MAX_VOTES: usize = 64;

/// A run that uses a name which another run holds. It does not count as a member, and its key-values are not accepted,
/// until it replaces the current run: see [`rule`](super::precedence::rule). A name has at most one claimant.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Claimant {
    pub(super) id: NodeId,
    pub(super) run: Option<Run>,
    pub(super) pulse: Pulse,
    /// The highest version heard of. Its digest entry shows this as already held, so that no peer sends its key-values.
    pub(super) heard_version: u64,
    /// When it became the claimant (in active time).
    pub(super) since: Instant,
    pub(super) proof: LastProof,
    /// Whether no report has shown yet that it was alive after the current run had started. Until then, it cannot win.
    pub(super) may_be_predecessor: bool,
    /// Whether it held the name before.
    pub(super) was_replaced: bool,
    pub(super) conflict_reported: bool,
    /// Each member's latest vote: `true` if that member regards the claimant as the current run.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    votes: LiteMap<NodeId, bool>,
}

impl Claimant {
    /// Creates a claimant from the first report. For `is_recent`, see [`Claimant::hear`].
    pub(super) fn new(
        env: &Env<'_>,
        report: &NodeReport<'_>,
        is_recent: bool,
        was_replaced: bool,
        conflict_reported: bool,
    ) -> Claimant {
        let mut claimant = Claimant {
            id: report.id.clone(),
            run: report.run,
            pulse: Pulse::new(env, report),
            heard_version: report.versions.max,
            since: env.active,
            proof: LastProof::default(),
            may_be_predecessor: true,
            was_replaced,
            conflict_reported,
            votes: LiteMap::new(),
        };
        claimant.hear_proof(env, report.provenance, is_recent);
        claimant
    }

    pub(crate) fn id(&self) -> &NodeId {
        &self.id
    }

    pub(crate) fn run(&self) -> Option<Run> {
        self.run
    }

    pub(crate) fn pulse(&self) -> &Pulse {
        &self.pulse
    }

    pub(crate) fn since(&self) -> Instant {
        self.since
    }

    pub(crate) fn heard_version(&self) -> u64 {
        self.heard_version
    }

    /// Returns whether this is the current run itself at a new address: the same process with a later generation.
    pub(super) fn is_moved(&self, current: &NodeId, run: Option<Run>) -> bool {
        self.run.is_some() && self.run == run && self.id.generation_id() > current.generation_id()
    }

    /// Returns whether the report is about this same process, which has moved to yet another address.
    pub(super) fn goes_on_as(&self, report: &NodeReport<'_>) -> bool {
        self.run.is_some() && self.run == report.run && report.id.generation_id() > self.id.generation_id()
    }

    /// Returns whether the report is about exactly this run. aiocluster relays carry no run numbers.
    pub(super) fn is(&self, report: &NodeReport<'_>) -> bool {
        self.id == *report.id && !Run::differ(self.run, report.run)
    }

    /// Applies a report. `is_recent` means that it cannot stem from a run that ended before the current run began.
    pub(super) fn hear(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>, is_recent: bool) {
        self.pulse.hear(env, report);
        self.run = self.run.or(report.run);
        self.heard_version = self.heard_version.max(report.versions.max);
        self.hear_proof(env, report.provenance, is_recent);
    }

    /// Records a report's proof. Unless the report `is_recent`, the run's own word counts only as presence.
    fn hear_proof(&mut self, env: &Env<'_>, provenance: Provenance, is_recent: bool) {
        self.may_be_predecessor &= !is_recent;
        let provenance = match provenance {
            // A kernel may retransmit an answer after its process has ended, so an old answer does not prove that the
            // run is still at its address.
            Provenance::Own(_) if !is_recent => Provenance::Own(Proof::Presence),
            _ => provenance,
        };
        self.proof.hear(env.active, env.detector.max_interval(), provenance);
    }

    /// Returns whether the claimant is alive. Unlike a member, it is never probed for failure.
    pub(super) fn is_alive(&self, env: &Env<'_>) -> bool {
        self.pulse.is_alive_unasked(env)
    }

    /// Returns whether the claimant is alive, and has shown signs of life long after it appeared.
    pub(super) fn has_stayed_alive(&self, env: &Env<'_>) -> bool {
        self.is_alive(env) && self.pulse.has_stayed_alive_since(self.since, env)
    }

    fn valid_proof(&self, env: &Env<'_>) -> Option<Proof> {
        self.proof.in_force(env.active, env.detector.max_interval())
    }

    /// Returns the claimant's standing against the current run. Its signs of life do not count while it may be a
    /// predecessor.
    pub(super) fn standing(&self, env: &Env<'_>) -> Standing<'_> {
        let beats = self.is_alive(env) && !self.may_be_predecessor;
        Standing { id: &self.id, run: self.run, beats, seen: self.pulse.last_seen(), proof: self.valid_proof(env) }
    }

    /// Records which of the two runs `member` regards as the current run.
    pub(super) fn vote(&mut self, member: &NodeId, for_claimant: bool) {
        if self.votes.len() < MAX_VOTES || self.votes.contains_key(member) {
            self.votes.insert(member.clone(), for_claimant);
        }
    }

    /// Returns whether more members vote for the claimant than for the current run. This node votes for the current
    /// run. In a tie, the later run wins.
    pub(super) fn has_majority(&self, is_later: bool) -> bool {
        let for_it = self.votes.values().filter(|vote| **vote).count();
        let against_it = 1 + self.votes.len() - for_it;
        for_it > against_it || (for_it == against_it && is_later)
    }

    /// Returns whether another run, reported by `to`, may replace this claimant. It may if this one is
    /// neither alive nor has any proof, if the other has a stronger proof, or if this one has not proved itself after
    /// `max_interval`.
    pub(super) fn gives_way(&self, env: &Env<'_>, to: Provenance) -> bool {
        let proof = self.valid_proof(env);
        let is_nobody = proof.is_none() && !self.is_alive(env);
        let rank = match to {
            Provenance::Own(proof) => Some(proof),
            Provenance::Relay | Provenance::UnmarkedRelay => None,
        };
        let had_its_time = env.active > self.since + env.detector.max_interval() && proof <= Some(Proof::Presence);
        is_nobody || rank > proof || had_its_time
    }

    /// Returns whether the claimant can be dropped: it has no valid proof and has long been silent.
    pub(super) fn is_spent(&self, env: &Env<'_>) -> bool {
        self.valid_proof(env).is_none() && !self.is_alive(env) && self.pulse.has_had_its_time(env)
    }

    /// Returns whether to tell other nodes about the claimant, because it may take over the name.
    pub(super) fn is_worth_spreading(&self, env: &Env<'_>) -> bool {
        self.is_alive(env) || self.valid_proof(env).is_some()
    }

    /// Returns whether to dial the claimant to see if it is running: it has not proved itself, or both runs are
    /// active.
    pub(crate) fn is_worth_asking(&self, active: Instant, max_interval: Duration) -> bool {
        self.conflict_reported || self.proof.in_force(active, max_interval) <= Some(Proof::Presence)
    }
}
