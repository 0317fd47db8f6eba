//! Another node as known here: its signs of life, its key-values, and what was reported about it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU32;
use core::time::Duration;

use crate::config::Config;
use crate::evidence::Evidence;
use crate::id::{NodeId, Run};
use crate::identity::Proof;
use crate::members::challenger::Challenger;
use crate::members::contact::Failure;
use crate::members::precedence::{Standing, Word};
use crate::members::proof::LastProof;
use crate::members::pulse::Pulse;
use crate::members::{Env, Report};
use crate::reconcile::Known;
use crate::settings::Settings;
use crate::snapshot::Liveness;
use crate::state::{KeyChange, LEFT_KEY, NodeState};
use crate::suspicion::{Account, Accusation, Detector};
use crate::time::{Instant, LastSeen};

/// Another node as it is known here: the run that holds its name.
///
/// There is one for each member at each node, so it is kept short: what is known of few stands [`Aside`].
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Peer {
    /// Which process it is; `None`: it is not known to be a tidings node.
    run: Option<Run>,
    /// From this node's last question until it answered, in microseconds.
    pub(super) round_trip: Option<NonZeroU32>,
    /// What it last said of its settings.
    pub(super) settings: Option<Arc<Settings>>,
    pub(crate) pulse: Pulse,
    /// See [`Account`].
    pub(crate) incarnation: u64,
    /// Who told of its last sign of life.
    pub(super) heard_from: Option<NodeId>,
    /// The highest version heard of; `state.max_version()` is the one up to which the copy has no holes.
    pub(crate) heard_version: u64,
    pub(crate) state: Arc<NodeState>,
    /// As `state` has them. They are asked for at every exchange, and there so many peers' states would have to be fetched
    /// from memory.
    pub(crate) complete_version: u64,
    pub(crate) last_gc_version: u64,
    aside: Option<Box<Aside>>,
    pub(super) liveness: Liveness,
    /// Since when it has been what it is.
    pub(super) since: Instant,
    /// What it last proved that it runs by.
    proof: LastProof,
    /// It has said itself, and proved, which process it is. What others say of that counts no more.
    run_is_proved: bool,
    /// More was said of it than hearsay is believed: it has to be asked.
    pub(super) is_doubted: bool,
    /// It says in its key-values that it left.
    pub(super) has_left: bool,
    /// ... and nobody doubts it: it has said so itself, or answers nobody since.
    pub(super) is_farewell_sure: bool,
    /// It spoke itself when it was heard of first.
    pub(super) spoke: bool,
    /// The user was told that it joined.
    pub(super) announced: bool,
    /// The user was told of its key-values, if not of the node itself.
    pub(super) keys_reported: bool,
}

/// What is known of few: those that took another run's place or may lose theirs, those that are accused or not reached, and
/// those that Python peers have to do with.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Aside {
    /// The run that held the name before.
    pub(super) former: Option<Former>,
    /// Another run that lays claim to the name.
    pub(super) challenger: Option<Box<Challenger>>,
    /// See [`Account`]. One that was refuted is not kept.
    pub(super) accusation: Option<Accusation>,
    pub(super) replaced: Option<u64>,
    /// Why users see it as suspect or dead.
    pub(super) evidence: Option<Evidence>,
    /// Why it is not reached.
    pub(super) failure: Option<Failure>,
    /// It is known again, and was forgotten before.
    pub(super) has_returned: bool,
    /// The version up to which its key-values may go to unmarked peers.
    released_version: Option<u64>,
    /// What it holds of this node, as it last said itself.
    pub(crate) holding: Option<Holding>,
    /// When a Python relay last told of it (in active time).
    pub(super) relayed_at: Option<Instant>,
}

impl Aside {
    fn is_empty(&self) -> bool {
        matches!(
            self,
            Aside {
                former: None,
                challenger: None,
                accusation: None,
                replaced: None,
                evidence: None,
                failure: None,
                has_returned: false,
                released_version: None,
                holding: None,
                relayed_at: None,
            }
        )
    }
}

/// What a peer holds of the node that knows it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Holding {
    /// The version that it holds.
    pub(crate) version: u64,
    /// When it last said so (in active time).
    pub(crate) said_at: Instant,
    /// Since when it has lacked something and not taken any of it.
    pub(crate) behind_since: Option<Instant>,
}

/// A run that was replaced by the one that holds its name.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Former {
    pub(super) id: NodeId,
    pub(crate) run: Option<Run>,
    pub(super) heartbeat: u64,
    pub(super) conflict_reported: bool,
    /// Its last incarnation.
    pub(crate) incarnation: u64,
    /// When another run was met in its place, or it last failed to answer; `None`: others need not be told.
    pub(crate) ended_at: Option<Instant>,
}

impl Peer {
    /// A node that is heard of for the first time. `no_state`: that of all of whom no key-values are known.
    pub(super) fn new(env: &Env<'_>, report: &Report<'_>, no_state: Arc<NodeState>) -> Peer {
        Peer::with_pulse(env, Pulse::new(env, report), report.run, no_state)
    }

    fn with_pulse(env: &Env<'_>, pulse: Pulse, run: Option<Run>, state: Arc<NodeState>) -> Peer {
        Peer {
            run,
            round_trip: None,
            settings: None,
            pulse,
            incarnation: 0,
            heard_from: env.speaker.cloned(),
            heard_version: 0,
            state,
            complete_version: 0,
            last_gc_version: 0,
            aside: None,
            liveness: Liveness::Dead,
            since: env.now,
            proof: LastProof::default(),
            run_is_proved: false,
            is_doubted: false,
            has_left: false,
            is_farewell_sure: false,
            spoke: false,
            announced: false,
            keys_reported: false,
        }
    }

    /// The challenger as the name's holder, in the place of `old`, whose id was `old_id`.
    pub(super) fn succeeding(
        env: &Env<'_>,
        challenger: Challenger,
        old_id: &NodeId,
        old: &Peer,
        no_state: Arc<NodeState>,
    ) -> Peer {
        let proof = challenger.proof.in_force(env.active, env.detector.max_interval());
        let failed_at =
            || old.account().standing().filter(|_| !old.pulse.is_alive(env)).map(|of| of.failed_at.instant());
        let former = Former {
            incarnation: old.incarnation,
            ended_at: if proof > Some(Proof::Presence) { Some(env.now) } else { failed_at() },
            id: old_id.clone(),
            run: old.run,
            heartbeat: old.pulse.heartbeat(),
            conflict_reported: challenger.conflict_reported,
        };
        Peer {
            heard_from: challenger.heard_from,
            heard_version: challenger.heard_version,
            proof: challenger.proof,
            aside: Some(Box::new(Aside { former: Some(former), ..Aside::default() })),
            ..Peer::with_pulse(env, challenger.pulse, challenger.run, no_state)
        }
    }

    /// The holder itself, `old`, under the id that it has since it advertises another address.
    pub(super) fn moved(env: &Env<'_>, challenger: Challenger, old_id: &NodeId, old: &Peer) -> Peer {
        let mut pulse = old.pulse.clone();
        pulse.go_on_as(env, &challenger.pulse);
        let is_heard_since = pulse.last_seen() > old.pulse.last_seen();
        let heard_from = if is_heard_since { &challenger.heard_from } else { &old.heard_from }.clone();
        let heard_version = old.heard_version.max(challenger.heard_version);
        let successor = Peer::succeeding(env, challenger, old_id, old, old.state.clone());
        let former = successor.aside.and_then(|aside| aside.former);
        let aside = old.aside.as_deref().cloned().unwrap_or_default();
        Peer {
            pulse,
            heard_from,
            heard_version,
            proof: successor.proof,
            aside: Some(Box::new(Aside {
                former,
                challenger: None,
                accusation: None,
                replaced: None,
                evidence: None,
                ..aside
            })),
            // What was proved, and what did not answer, was at the former address.
            run_is_proved: false,
            is_doubted: false,
            ..old.clone()
        }
    }

    pub(super) fn aside(&self) -> Option<&Aside> {
        self.aside.as_deref()
    }

    /// What is known of few, to be changed: from then on something is known of it.
    pub(crate) fn aside_mut(&mut self) -> &mut Aside {
        self.aside.get_or_insert_default()
    }

    /// Takes something away from it, and frees it where nothing is left.
    pub(super) fn clear_aside<T: Default>(&mut self, clear: impl FnOnce(&mut Aside) -> T) -> T {
        let Some(aside) = &mut self.aside else { return T::default() };
        let cleared = clear(aside);
        if aside.is_empty() {
            self.aside = None;
        }
        cleared
    }

    /// The run that held the name before.
    pub(super) fn former(&self) -> Option<&Former> {
        self.aside()?.former.as_ref()
    }

    /// Another run that lays claim to its name.
    pub(crate) fn challenger(&self) -> Option<&Challenger> {
        self.aside()?.challenger.as_deref()
    }

    pub(super) fn challenger_mut(&mut self) -> Option<&mut Challenger> {
        self.aside.as_mut()?.challenger.as_deref_mut()
    }

    pub(super) fn take_challenger(&mut self) -> Option<Box<Challenger>> {
        self.clear_aside(|aside| aside.challenger.take())
    }

    /// What it holds of this node, as it last said itself.
    pub(crate) fn holding(&self) -> Option<Holding> {
        self.aside.as_ref()?.holding
    }

    /// When a Python relay last told of it (in active time).
    pub(super) fn relayed_at(&self) -> Option<Instant> {
        self.aside.as_ref()?.relayed_at
    }

    /// The version up to which its key-values may go to unmarked peers.
    pub(crate) fn released_version(&self) -> Option<u64> {
        self.aside.as_ref()?.released_version
    }

    /// Its key-values may go to unmarked peers up to this version; `None`: there are no such peers.
    pub(super) fn release(&mut self, version: Option<u64>) {
        if version.is_some() || self.aside.is_some() {
            self.aside_mut().released_version = version;
        }
    }

    /// What it last said of its settings.
    pub(crate) fn settings(&self) -> Option<Settings> {
        self.settings.as_deref().copied()
    }

    pub(crate) fn liveness(&self) -> Liveness {
        self.liveness
    }

    /// What a user is shown: who is suspected still counts as live for all else.
    pub(crate) fn shown(&self) -> Liveness {
        let is_suspect = self.liveness == Liveness::Live && self.evidence().is_some();
        if is_suspect { Liveness::Suspect } else { self.liveness }
    }

    /// Since when it has been what it is shown as.
    pub(crate) fn since(&self) -> Instant {
        self.since
    }

    /// What others are told of it, whatever its key-values.
    pub(crate) fn account(&self) -> Account {
        let (accusation, replaced) = self.aside().map_or((None, None), |aside| (aside.accusation, aside.replaced));
        Account { incarnation: self.incarnation, seen: self.pulse.last_seen(), accusation, replaced }
    }

    /// Takes in what others tell of it.
    pub(super) fn merge(&mut self, env: &mut Env<'_>, told: Account) {
        let mut account = self.account();
        account.merge(told);
        self.incarnation = account.incarnation;
        self.change_pulse(env, |pulse, _| pulse.see(account.seen));
        if account.standing().is_some() {
            let aside = self.aside_mut();
            (aside.accusation, aside.replaced) = (account.accusation, account.replaced);
        }
    }

    /// It is dead until it refutes that: it has been silent since it was last seen, or for as long as it is accused of.
    pub(super) fn end(&mut self) {
        let Account { incarnation, seen, accusation, .. } = self.account();
        self.aside_mut().accusation = accusation.max(Some(Accusation::new(incarnation, seen, seen)));
        self.pulse.set_verdict(false);
    }

    /// Changes what is known of its signs of life, and notes who told of the last one. `env` is asked afterwards.
    pub(super) fn change_pulse<'a, T>(
        &mut self,
        env: &mut Env<'a>,
        change: impl FnOnce(&mut Pulse, &mut Env<'a>) -> T,
    ) -> T {
        let before = self.pulse.last_seen();
        let result = change(&mut self.pulse, env);
        if self.pulse.last_seen() > before {
            self.heard_from = env.speaker.cloned();
        }
        result
    }

    /// Changes what is known of its key-values. The only way to do so: it keeps what stands here of them.
    pub(crate) fn change_state<T>(&mut self, change: impl FnOnce(&mut NodeState) -> T) -> T {
        let result = change(Arc::make_mut(&mut self.state));
        self.complete_version = self.state.max_version();
        self.last_gc_version = self.state.last_gc_version();
        self.has_left = self.state.get(LEFT_KEY).is_some();
        self.is_farewell_sure &= self.has_left;
        result
    }

    /// The same, and tells users of it.
    pub(super) fn change_keys<T>(
        &mut self,
        env: &mut Env<'_>,
        id: &NodeId,
        change: impl FnOnce(&mut NodeState, &mut Vec<KeyChange>) -> T,
    ) -> T {
        let mut changes = Vec::new();
        let result = self.change_state(|state| change(state, &mut changes));
        self.keys_reported |= !changes.is_empty();
        env.emit_changes(id, changes);
        result
    }

    /// Whether a peer that shows these versions of it can learn nothing here: nearly always it is so.
    pub(crate) fn has_nothing_above(&self, known: Known) -> bool {
        self.complete_version <= known.complete_version && self.last_gc_version <= known.last_gc_version
    }

    /// Whether it was heard of but has not been live yet.
    pub(crate) fn is_unproven(&self) -> bool {
        self.liveness == Liveness::Dead && !self.announced
    }

    /// Whether it was ever live here.
    pub(crate) fn was_live(&self) -> bool {
        self.announced
    }

    /// Whether it has lately answered this node where it says that it is reached.
    pub(crate) fn answers(&self, active: Instant, config: &Config) -> bool {
        self.proof.in_force(active, config.max_interval()) > Some(Proof::Presence)
    }

    /// Whether it has ever answered this node where it says that it is reached, or shown its certificate.
    pub(crate) fn has_proved_itself(&self) -> bool {
        self.run_is_proved
    }

    /// Whether a Python relay has told of it lately.
    pub(super) fn is_relayed(&self, env: &Env<'_>) -> bool {
        self.relayed_at().is_some_and(|at| !env.detector.is_long_after(at, env.active))
    }

    /// Whether it says, or others say of it, that it leaves.
    pub(crate) fn is_leaving(&self) -> bool {
        self.has_left
    }

    /// Whether it is said to leave, and was live so lately that it may be a lie.
    pub(crate) fn has_doubtful_farewell(&self) -> bool {
        self.has_left && !self.is_farewell_sure && self.liveness == Liveness::Live
    }

    /// Whether this is about another process than the one that is known here. A Python relay tells of ids alone.
    pub(crate) fn is_other_run(&self, run: Option<Run>) -> bool {
        Run::differ(self.run, run)
    }

    /// Takes note of who it is, from what it or another node says of it.
    pub(super) fn hear_who_it_is(&mut self, env: &Env<'_>, report: &Report<'_>) {
        let is_own_word = matches!(report.word, Word::Own(_));
        self.proof.hear(env.active, env.detector.max_interval(), report.word);
        self.is_doubted &= !report.word.is_proved();
        self.run_is_proved |= report.word.is_proved();
        if report.word.is_proved() || (is_own_word && !self.run_is_proved) {
            self.run = report.run;
        } else if !self.run_is_proved {
            self.run = self.run.or(report.run);
        }
    }

    /// Turns it into a Python peer.
    #[cfg(test)]
    pub(crate) fn be_python(&mut self) {
        self.run = None;
    }

    pub(crate) fn run(&self) -> Option<Run> {
        self.run
    }

    /// Whether it is known to be a tidings node; a Python peer is not.
    pub(crate) fn is_marked(&self) -> bool {
        self.run.is_some()
    }

    /// It says itself what it holds of this node, which is at `own_version`.
    pub(crate) fn shows_holding(&mut self, active: Instant, version: u64, own_version: u64) {
        let unmoved = self.holding().filter(|before| before.version >= version);
        let since = unmoved.and_then(|before| before.behind_since).unwrap_or(active);
        let behind_since = (version < own_version).then_some(since);
        self.aside_mut().holding = Some(Holding { version, said_at: active, behind_since });
    }

    /// Whether it has just beaten, and after it could have left: what it did before may still be told, and whoever leaves goes on
    /// answering until its farewell is over.
    pub(super) fn goes_on(&self, env: &Env<'_>) -> bool {
        self.pulse.beats_now(env) && (self.liveness != Liveness::Left || self.outlives_farewell(env.config))
    }

    /// Whether it has left, and has lived for longer since than a farewell lasts: others may have forged that one.
    pub(crate) fn outlives_farewell(&self, config: &Config) -> bool {
        self.liveness == Liveness::Left && self.pulse.last_seen() > LastSeen::at(self.since + config.longest_farewell())
    }

    pub(super) fn standing<'a>(&self, id: &'a NodeId, env: &Env<'_>) -> Standing<'a> {
        let proof = self.proof.in_force(env.active, env.detector.max_interval());
        // A holder that took its place, or that has spoken for itself, is given the time to be heard of.
        let is_worth_waiting = self.former().is_some() || proof.is_some();
        let is_new = !self.announced && !self.pulse.is_silent(env);
        let beats = self.pulse.is_alive(env) || (is_new && is_worth_waiting);
        let has_gone = self.liveness == Liveness::Left;
        Standing { id, run: self.run, beats: beats && !has_gone, proof }
    }

    /// Whether nobody is to be told of this node any more: it has been silent for half its grace period.
    pub(crate) fn is_scheduled_for_deletion(&self, now: Instant, config: &Config) -> bool {
        let grace = config.failure_detector.dead_node_grace_period;
        self.liveness != Liveness::Live && self.gone_for(now) >= grace / 2
    }

    /// Whether it is remembered no longer: it has been silent for all its grace period, or was never seen beating and
    /// still is not.
    pub(super) fn is_over(&self, env: &Env<'_>) -> bool {
        // Who was heard of just now is given the time to beat, however long the message may have been under way.
        let is_gone = match self.is_unproven() {
            true => self.pulse.is_spent(env) || self.pulse.is_over(env),
            false => self.gone_for(env.now) >= env.config.failure_detector.dead_node_grace_period,
        };
        self.liveness != Liveness::Live && is_gone
    }

    /// How long ago it ended. Where nobody tells of heartbeats, this node may have heard of its last one long before: then
    /// the accusation says since when it was silent.
    pub(super) fn gone_for(&self, now: Instant) -> Duration {
        // A node that missed a farewell may find the member silent much later.
        let accusation = self.account().standing().filter(|_| self.liveness != Liveness::Left);
        accusation.map_or(self.pulse.last_seen(), |accusation| accusation.silent_since).silence(now)
    }

    /// How long it has been silent, if it is told of at all: at least so long as it really was.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        self.pulse.silence(now)
    }

    /// How much stands against it. Where it is found out by asking whether it lives, that is nothing, or the evidence.
    pub(crate) fn phi(&self, active: Instant, detector: &Detector) -> Option<f64> {
        match self.evidence() {
            _ if !self.pulse.is_by_verdict() => self.pulse.phi(active, detector),
            _ if self.liveness != Liveness::Live => None,
            Some(evidence) => evidence.strength,
            None => Some(0.0),
        }
    }

    /// Whether it is live and has been silent for most of the time that it takes to be dead, or to have its farewell believed.
    pub(crate) fn is_overdue(&self, active: Instant, detector: &Detector) -> bool {
        let most = if self.has_left { 1.0 / 3.0 } else { 2.0 / 3.0 };
        self.liveness == Liveness::Live
            && self.phi(active, detector).is_some_and(|phi| phi > detector.phi_threshold() * most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node keeps one for each member, so a cluster of 5,000 has 25 million of them.
    #[test]
    fn a_member_takes_at_most_128_bytes_beside_its_key_values_and_their_versions() {
        let of_state = size_of::<Arc<NodeState>>() + 2 * size_of::<u64>();
        assert!(size_of::<Peer>() <= 128 + of_state, "{}", size_of::<Peer>());
    }
}
