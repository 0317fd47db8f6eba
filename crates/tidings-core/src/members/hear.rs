//! Applies reports about nodes.

use alloc::sync::Arc;

use crate::basics::id::NodeId;
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::config::limits::{OWN_VERSIONS_STEP, SECOND_HAND_STEP, SECOND_HAND_STEP_PER_SEC};
use crate::config::settings::ReportedSettings;
use crate::members::peer::Holding;
use crate::members::pulse::{LifeSign, UNPROVEN_INTERVALS};
use crate::members::{Env, Members, NodeReport, Peer, Provenance};
use crate::status::snapshot::Liveness;

impl Members {
    /// Handles a report about an unknown node. Returns the node's position if it is admitted or replaces another run,
    /// and `None` otherwise.
    pub(crate) fn hear_of_stranger(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> Option<usize> {
        if report.id.name_bytes() == env.config.node_id.name_bytes() {
            self.hear_of_namesake(env, report);
            return None;
        }
        if self.refuses_name(env, report.id).is_some() {
            return None;
        }
        if let Some(position) = self.current_run_of(report.id) {
            let has_taken_over = self.hear_of_claimant(env, position, report);
            return if has_taken_over { Some(position) } else { None };
        }

        if !self.decide_admission(env, report) {
            return None;
        }
        let Some(position) = self.take_slot(env, report) else {
            env.stats.nodes_refused += 1;
            self.is_crowded = true;
            return None;
        };
        self.hear_of_peer(env, position, report);
        Some(position)
    }

    /// Handles a report about the node that was at `position` when the message was decoded. If the report is about
    /// another run of that name, that run is heard as a claimant.
    pub(crate) fn hear_of_peer(&mut self, env: &mut Env<'_>, position: usize, report: &NodeReport<'_>) {
        let heard = self.change(position, |id, peer| {
            let is_reported = id == report.id && !peer.is_other_run(report.run);
            if is_reported { Some(peer.hear(env, report)) } else { None }
        });
        let Some(heard) = heard.flatten() else {
            // If the names differ, an earlier entry of the same message has evicted the node from this position.
            if self.current_run_of(report.id) == Some(position) && self.refuses_name(env, report.id).is_none() {
                self.hear_of_claimant(env, position, report);
            }
            return;
        };

        if heard == LifeSign::Doubtful {
            return;
        }

        if report.provenance.is_proved() {
            self.correct(env, position, report.versions.max);
        }
        if report.provenance.is_trusted() {
            self.follow_gc(env, position, report.versions.last_gc, report.versions.max);
        }

        let Some((_, peer)) = self.peers.at(position) else { return };
        // Fast path: nearly always this is just another heartbeat of a live node, and nothing else changes.
        let is_plain = peer.liveness() == Liveness::Live && !peer.is_leaving() && peer.claimant().is_none();
        match heard {
            LifeSign::Beat if is_plain => self.note_beat(position),
            LifeSign::Beat => self.refresh(env, position),
            LifeSign::Nothing if report.provenance == Provenance::UnmarkedRelay => self.note_relayed(env, position),
            LifeSign::Nothing | LifeSign::Doubtful => {}
        }
    }

    /// Records the settings that a peer reported in a direct exchange. Once the peer has proved itself, unproved
    /// senders that use its id are ignored.
    pub(crate) fn hear_settings(&mut self, id: &NodeId, settings: ReportedSettings, proof: Proof) {
        let Some(peer) = self.peers.get(id) else { return };
        let is_heard = Provenance::Own(proof).is_proved() || !peer.has_proved_itself();
        let is_new = is_heard && peer.settings() != settings.if_known();

        // Nearly all members have the same settings, so they share one copy.
        if is_new && *self.usual_settings != settings {
            self.usual_settings = Arc::new(settings);
        }
        let kept = if !is_new {
            peer.settings.clone()
        } else if settings.if_known().is_some() {
            Some(self.usual_settings.clone())
        } else {
            None
        };
        self.change_by_id(id, |peer| peer.settings = kept);
    }

    /// Records a member's own report that it has `version` of this node's state, which is at `own_version`.
    pub(crate) fn hear_holding(&mut self, id: &NodeId, active: Instant, version: u64, own_version: u64) {
        self.change_by_id(id, |peer| {
            let unmoved = peer.holding().filter(|before| before.version >= version);
            let since = unmoved.and_then(|before| before.behind_since).unwrap_or(active);
            let behind_since = if version < own_version { Some(since) } else { None };
            peer.cold_mut().holding = Some(Holding { version, said_at: active, behind_since });
        });
    }

    /// Raises the highest version heard of a member, without checking that it is plausible. Returns whether `id` is a
    /// member.
    pub(crate) fn raise_heard_version(&mut self, id: &NodeId, max_version: u64) -> bool {
        self.change_by_id(id, |peer| peer.heard_version = peer.heard_version.max(max_version)).is_some()
    }

    /// Records that another node holds `version` of a member. Returns whether that is believed, and newer than the replica.
    pub(crate) fn hear_relayed_version(&mut self, env: &Env<'_>, id: &NodeId, version: u64) -> bool {
        let is_new = self
            .peers
            .get(id)
            .is_some_and(|peer| peer.complete_version < version && peer.believes_version(version, env));
        is_new && self.raise_heard_version(id, version)
    }

    /// Drops the tombstones of the peer at `position` up to `last_gc_version`, as their owner has done, if the replica
    /// is complete that far. `as_of` is the sender's `max_version` of that peer. Returns whether the replica advanced.
    #[inline]
    pub(crate) fn follow_gc(&mut self, env: &mut Env<'_>, position: usize, last_gc_version: u64, as_of: u64) -> bool {
        let Some((_, peer)) = self.peers.at(position) else { return false };
        if !(peer.last_gc_version + 1..=peer.complete_version).contains(&last_gc_version)
            || peer.state.awaits_renewal(last_gc_version, as_of)
        {
            return false;
        }
        let now = env.now;
        self.change_keys(env, position, |state, changes| state.follow_gc(now, last_gc_version, changes));
        true
    }

    /// Handles the owner's own statement of its `max_version`. A replica far above that holds versions that the owner
    /// never wrote, and is reset. Returns whether it was.
    pub(crate) fn correct(&mut self, env: &mut Env<'_>, position: usize, max_version: u64) -> bool {
        let Some((_, peer)) = self.peers.at(position) else { return false };
        if peer.complete_version.max(peer.last_gc_version) <= max_version + SECOND_HAND_STEP {
            return false;
        }
        let now = env.now;
        self.change(position, |_, peer| peer.heard_version = max_version);
        self.change_keys(env, position, |state, changes| state.distrust(now, max_version, changes));
        true
    }

    /// Returns whether an unknown node may be admitted: it has not ended, and if it was forgotten, it may return.
    /// Records a forgotten node's heartbeats, which count towards its return.
    fn decide_admission(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> bool {
        if is_reported_ended(env, report) {
            env.stats.departed_ignored += 1;
            return false;
        }
        self.ended.decide_return(env, report)
    }

    /// Returns the current run of `name`.
    pub(crate) fn current_run(&self, name: &str) -> Option<&NodeId> {
        self.peers.at(self.peers.current_run(name.as_bytes())?).map(|(id, _)| id)
    }

    /// Returns the position of the current run of `id`'s name.
    pub(super) fn current_run_of(&self, id: &NodeId) -> Option<usize> {
        self.peers.current_run(id.name_bytes())
    }
}

impl Peer {
    /// Applies a report about this run. An implausible heartbeat only marks the peer as doubted.
    #[inline]
    fn hear(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> LifeSign {
        let heard = self.pulse.hear(env, report);
        if heard == LifeSign::Doubtful {
            self.is_doubted = true;
            return heard;
        }

        if report.provenance == Provenance::UnmarkedRelay {
            self.cold_mut().relayed_at = Some(env.active);
        }
        if matches!(report.provenance, Provenance::Own(_)) || self.run() != report.run {
            self.hear_who_it_is(env, report);
        }
        if report.heartbeat == self.pulse.heartbeat() && report.provenance.is_trusted() {
            self.release(report.versions.released);
        }

        self.hear_version(env, report);
        heard
    }

    /// Records the reported version. A second-hand report can only raise it, and only within limits; the peer's own
    /// proved word can also lower it.
    pub(super) fn hear_version(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) {
        if report.provenance.is_proved() {
            self.heard_version = report.versions.max.max(self.complete_version);
        } else if report.versions.max > self.heard_version {
            if self.believes_version(report.versions.max, env) {
                self.heard_version = report.versions.max;
            } else {
                env.stats.versions_refused += 1;
                self.is_doubted = true;
            }
        }
    }

    /// Returns whether a relayed version is plausible: the peer can have reached it since it was last heard, or it is
    /// the first version heard of. The latter does not apply once the peer has proved itself.
    ///
    /// Protocol: `second-hand-limit`.
    pub(crate) fn believes_version(&self, version: u64, env: &Env<'_>) -> bool {
        self.is_within(SECOND_HAND_STEP, version, env)
    }

    /// Like `believes_version`, for a version in a delta. That may be further ahead, because an owner moves past a
    /// false claim in one jump.
    pub(crate) fn believes_delta(&self, version: u64, env: &Env<'_>) -> bool {
        self.is_within(OWN_VERSIONS_STEP + SECOND_HAND_STEP, version, env)
    }

    /// Returns whether `version` is at most `step` above the known one, plus a margin that grows with the peer's
    /// silence. The first version of a peer that has not proved itself always passes.
    fn is_within(&self, step: u64, version: u64, env: &Env<'_>) -> bool {
        // With this cap, a second-hand report cannot get further ahead than the owner will follow.
        const MAX_SECS: u64 = 60;
        let known = self.heard_version.max(self.complete_version);
        let secs = self.pulse.silence(env.now).as_secs().min(MAX_SECS);
        let step = step.saturating_add(SECOND_HAND_STEP_PER_SEC.saturating_mul(secs));
        let is_first = known == 0 && !self.has_proved_itself();
        is_first || version.saturating_sub(known) <= step
    }
}

/// Returns whether a relay reports the node as silent for longer than a live node can be, without declaring it live.
/// The node's own word never counts as such a report.
///
/// The limit is more than `max_interval`, because a reported silence includes the time that messages may have been in
/// transit. A node that hears of another only through Syns overestimates its silence by about twelve seconds.
pub(super) fn is_reported_ended(env: &Env<'_>, report: &NodeReport<'_>) -> bool {
    let allowed = env.detector.max_interval() * UNPROVEN_INTERVALS + report.allowance;
    let is_silent = report.silence.is_some_and(|silence| silence > allowed);
    is_silent && !matches!(report.provenance, Provenance::Own(_)) && !report.is_declared_live
}
