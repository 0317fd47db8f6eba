//! Applies reports about nodes.

use alloc::sync::Arc;

use crate::id::NodeId;
use crate::identity::Proof;
use crate::limits::{HEARSAY_STEP, HEARSAY_STEP_PER_SEC, OWN_VERSIONS_STEP};
use crate::members::pulse::{Heard, UNPROVEN_INTERVALS};
use crate::members::{Env, Members, Peer, Report, Word};
use crate::settings::Settings;
use crate::snapshot::Liveness;

impl Members {
    /// Takes note of what is said of a node that is not known. Gives the position it has from now on, where it is taken in
    /// or takes another run's place; `None`: it stays out.
    pub(crate) fn hear_of_stranger(&mut self, env: &mut Env<'_>, report: &Report<'_>) -> Option<usize> {
        if report.id.name_bytes() == self.self_id.name_bytes() {
            self.hear_of_namesake(env, report);
            return None;
        }
        if self.refuses_name(env, report.id).is_some() {
            return None;
        }
        if let Some(position) = self.holder_of(report.id) {
            return self.hear_of_challenger(env, position, report).then_some(position);
        }
        if !self.is_welcome(env, report) {
            return None;
        }
        let Some(position) = self.take_place(env, report) else {
            env.stats.nodes_refused += 1;
            self.is_crowded = true;
            return None;
        };
        self.hear_of_peer(env, position, report);
        Some(position)
    }

    /// Takes note of what is said of the node that was known at `position` when the message was read.
    pub(crate) fn hear_of_peer(&mut self, env: &mut Env<'_>, position: usize, report: &Report<'_>) {
        let Some((id, peer)) = self.peers.at_mut(position) else { return };
        if id != report.id || peer.is_other_run(report.run) {
            // Where the names differ, it stood there when the message was read, and an earlier entry has taken its place.
            if id.name_bytes() == report.id.name_bytes() && self.refuses_name(env, report.id).is_none() {
                self.hear_of_challenger(env, position, report);
            }
            return;
        }
        let heard = peer.change_pulse(env, |pulse, env| pulse.hear(env, report));
        if heard == Heard::Doubtful {
            peer.is_doubted = true;
            return;
        }
        let is_relayed = report.word == Word::UnmarkedRelay;
        if is_relayed {
            peer.aside_mut().relayed_at = Some(env.active);
        }
        if matches!(report.word, Word::Own(_)) || peer.run() != report.run {
            peer.hear_who_it_is(env, report);
        }
        if report.heartbeat == peer.pulse.heartbeat() && report.word.is_trusted() {
            peer.release(report.released_version);
        }
        peer.hear_version(env, report);
        if report.word.is_proved() {
            self.correct(env, position, report.max_version);
        }
        if report.word.is_trusted() {
            self.follow_gc(env, position, report.last_gc_version);
        }
        let Some((_, peer)) = self.peers.at(position) else { return };
        // Nearly always a live node has beaten again, and nothing changes by it.
        let is_plain = peer.liveness == Liveness::Live && !peer.has_left && peer.challenger().is_none();
        match heard {
            Heard::Beat if is_plain => self.note_beat(position),
            Heard::Beat => self.refresh(env, position),
            Heard::Nothing if is_relayed => self.note_relayed(env, position),
            Heard::Nothing | Heard::Doubtful => {}
        }
    }

    /// A node says this of its settings, on an exchange with it. Of one that has proved itself once, whoever merely says that
    /// it is this node says nothing.
    pub(crate) fn hear_settings(&mut self, id: &NodeId, settings: Settings, proof: Proof) {
        let is_heard = |peer: &&mut Peer| Word::Own(proof).is_proved() || !peer.has_proved_itself();
        if let Some(peer) = self.peers.get_mut(id).filter(is_heard)
            && peer.settings() != settings.if_known()
        {
            // Nearly all have the same.
            if *self.usual_settings != settings {
                self.usual_settings = Arc::new(settings);
            }
            peer.settings = settings.if_known().map(|_| self.usual_settings.clone());
        }
    }

    /// The owner of the key-values at `position` has collected its tombstones up to this version. True: that is news here.
    pub(crate) fn follow_gc(&mut self, env: &mut Env<'_>, position: usize, last_gc_version: u64) -> bool {
        let can_follow = |peer: &Peer| (peer.last_gc_version + 1..=peer.complete_version).contains(&last_gc_version);
        if !self.peers.at(position).is_some_and(|(_, peer)| can_follow(peer)) {
            return false;
        }
        let now = env.now;
        self.change(env, position, |id, peer, env| {
            peer.change_keys(env, id, |state, changes| state.follow_gc(now, last_gc_version, changes));
        });
        true
    }

    /// The node at `position` says itself that this is its last version. What is held far above it was never its own. True:
    /// there was such.
    pub(crate) fn correct(&mut self, env: &mut Env<'_>, position: usize, max_version: u64) -> bool {
        let is_far = |peer: &Peer| peer.complete_version.max(peer.last_gc_version) > max_version + HEARSAY_STEP;
        if !self.peers.at(position).is_some_and(|(_, peer)| is_far(peer)) {
            return false;
        }
        let now = env.now;
        self.change(env, position, |id, peer, env| {
            peer.heard_version = max_version;
            peer.change_keys(env, id, |state, changes| state.distrust(now, max_version, changes));
        });
        true
    }

    /// Whether a stranger is none of those that have ended.
    fn is_welcome(&mut self, env: &mut Env<'_>, report: &Report<'_>) -> bool {
        if is_ended(env, report) {
            env.stats.departed_ignored += 1;
            return false;
        }
        self.forgotten.lets_return(env, report)
    }

    /// The node that holds a name.
    pub(crate) fn holder(&self, name: &str) -> Option<&NodeId> {
        self.peers.at(self.peers.holder(name.as_bytes())?).map(|(id, _)| id)
    }

    /// The position of the node that holds the name of this one.
    pub(super) fn holder_of(&self, id: &NodeId) -> Option<usize> {
        self.peers.holder(id.name_bytes())
    }
}

impl Peer {
    /// Takes note of the version that is said of it. Hearsay counts up and only so far; the node itself sets what counts.
    fn hear_version(&mut self, env: &mut Env<'_>, report: &Report<'_>) {
        if report.word.is_proved() {
            self.heard_version = report.max_version.max(self.complete_version);
        } else if report.max_version > self.heard_version {
            if self.believes_version(report.max_version, env) {
                self.heard_version = report.max_version;
            } else {
                env.stats.versions_refused += 1;
                self.is_doubted = true;
            }
        }
    }

    /// Whether hearsay of this version is believed: it is one that the node can have reached since it was last heard, or
    /// the first that is heard of it. Of a node that has said itself how far it is, nothing is the first.
    pub(crate) fn believes_version(&self, version: u64, env: &Env<'_>) -> bool {
        self.is_within(HEARSAY_STEP, version, env)
    }

    /// The same of a version in a delta. It may be further ahead: a node that moves past a claim goes beyond it at once.
    pub(crate) fn believes_delta(&self, version: u64, env: &Env<'_>) -> bool {
        self.is_within(OWN_VERSIONS_STEP + HEARSAY_STEP, version, env)
    }

    fn is_within(&self, step: u64, version: u64, env: &Env<'_>) -> bool {
        // Within the time that counts, nobody gets further than the node itself follows.
        const MOST_SECS: u64 = 60;
        let known = self.heard_version.max(self.complete_version);
        let secs = self.pulse.silence(env.now).as_secs().min(MOST_SECS);
        let step = step.saturating_add(HEARSAY_STEP_PER_SEC.saturating_mul(secs));
        let is_first = known == 0 && !self.has_proved_itself();
        is_first || version.saturating_sub(known) <= step
    }
}

/// Whether others say that it was silent for longer than a node that lives is. It does not say so itself.
///
/// Not merely for `max_interval`: what they say may be more than it was, by the time that messages may have been under way.
/// A node that hears of another by nothing but Syns takes it to have been silent for a dozen seconds more.
pub(super) fn is_ended(env: &Env<'_>, report: &Report<'_>) -> bool {
    let allowed = env.detector.max_interval() * UNPROVEN_INTERVALS + report.allowance;
    let is_silent = report.silence.is_some_and(|silence| silence > allowed);
    is_silent && !matches!(report.word, Word::Own(_)) && report.lives != Some(true)
}
