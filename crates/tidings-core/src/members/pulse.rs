//! The signs of life of one run: its heartbeat, when it last increased, and how long ago the run was alive.

use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, LastSeen};
use crate::config::limits::{SECOND_HAND_STEP, SECOND_HAND_STEP_PER_SEC};
use crate::members::{Env, NodeReport};
use crate::suspicion::{HeartbeatWindow, PhiDetector};

/// The signs of life of one run.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pulse {
    heartbeat: u64,
    window: HeartbeatWindow,
    /// The round-trip time without any queue, in milliseconds. It rises by at most one with each answer.
    pub(super) base_round_trip: u16,
    last_seen: LastSeen,
    /// The node that reported `last_seen`.
    heard_from: Option<NodeId>,
    /// Whether probes decide the run's liveness, rather than its heartbeats.
    is_by_verdict: bool,
    /// When this node first heard of the run (in active time).
    first_heard: Instant,
}

/// What a report said about the signs of life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LifeSign {
    /// A new heartbeat.
    Beat,
    /// Nothing new.
    Nothing,
    /// A relayed heartbeat that is implausibly high. Only the node itself can confirm it.
    Doubtful,
}

impl Pulse {
    /// Creates a pulse from the first report. Its heartbeat is no proof of life, because it may be old.
    pub(super) fn new(env: &Env<'_>, report: &NodeReport<'_>) -> Pulse {
        Pulse {
            heartbeat: report.heartbeat,
            window: HeartbeatWindow::default(),
            base_round_trip: u16::MAX,
            // aiocluster relays report no age. Assuming "now" is harmless: without heartbeats, the node soon expires.
            last_seen: report.last_seen().unwrap_or(LastSeen::at(env.now)),
            heard_from: env.speaker.cloned(),
            is_by_verdict: report.is_declared_live,
            first_heard: env.active,
        }
    }

    /// Applies a report. A second-hand report can only raise the heartbeat, and only within limits; the node's own
    /// proved word can also lower it.
    pub(super) fn hear(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> LifeSign {
        let is_proved = report.provenance.is_proved();
        let ahead = report.heartbeat.saturating_sub(self.heartbeat);
        let is_reset = is_proved && report.disproves(self.heartbeat);
        let is_beat = ahead > 0 || is_reset;
        // The tidings dialect relays no heartbeats, so a known node may have none yet.
        let is_first = self.heartbeat == 0;
        if ahead > SECOND_HAND_STEP && !is_proved && !is_first && ahead > self.believable_step(env.active) {
            env.stats.versions_refused += 1;
            return LifeSign::Doubtful;
        }

        match report.last_seen() {
            Some(seen) => self.see(seen, env.speaker),
            None if is_beat => self.see(LastSeen::at(env.now), env.speaker),
            None => {}
        }
        self.is_by_verdict |= report.is_declared_live;

        if !is_beat {
            return LifeSign::Nothing;
        }
        self.heartbeat = report.heartbeat;
        self.window.report_heartbeat(env.active, &env.detector);
        LifeSign::Beat
    }

    /// Returns how far a relayed heartbeat may be ahead of the known one: as far as the node can have advanced since. A
    /// node that refutes a claim about itself jumps by at most half of that (see `refute`), so its new heartbeat is
    /// always believed when relayed.
    fn believable_step(&self, active: Instant) -> u64 {
        let since = self.window.last_heartbeat().unwrap_or(self.first_heard);
        let secs = active.saturating_duration_since(since).as_secs();
        SECOND_HAND_STEP.saturating_add(SECOND_HAND_STEP_PER_SEC.saturating_mul(secs))
    }

    /// Returns the highest heartbeat heard of.
    pub(crate) fn heartbeat(&self) -> u64 {
        self.heartbeat
    }

    /// Returns when this node first heard of the run (in active time).
    pub(crate) fn first_heard(&self) -> Instant {
        self.first_heard
    }

    /// Returns when the heartbeat last rose here (in active time).
    pub(super) fn last_beat(&self) -> Option<Instant> {
        self.window.last_heartbeat()
    }

    /// Returns an upper bound on how long the run has been silent.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        self.last_seen.silence(now)
    }

    pub(crate) fn phi(&self, active: Instant, detector: &PhiDetector) -> Option<f64> {
        // If probes decide liveness, heartbeats arrive only when this node happens to meet the peer, and mean nothing.
        if self.is_by_verdict() { None } else { self.window.phi(active, detector) }
    }

    /// Returns whether the signs of life suffice. If probes decide, they always do: only a verdict ends the run.
    pub(super) fn is_alive(&self, env: &Env<'_>) -> bool {
        self.is_by_verdict || (self.window.is_alive(env.active, &env.detector) && !self.is_over(env))
    }

    /// Returns whether probes decide the run's liveness, rather than heartbeats.
    pub(crate) fn is_by_verdict(&self) -> bool {
        self.is_by_verdict
    }

    /// Like `is_alive`, for a run that is never probed. If probes decide, none would notice its end, so it counts as
    /// alive only for `max_interval` of silence.
    pub(super) fn is_alive_unasked(&self, env: &Env<'_>) -> bool {
        self.is_alive(env) && (!self.is_by_verdict || self.silence(env.now) <= env.detector.max_interval())
    }

    /// Returns whether the run has been silent for the grace period, which no failure detector outwaits. If this
    /// process was paused that long, or has only just heard of the run, the run first gets time to send a heartbeat.
    pub(super) fn is_over(&self, env: &Env<'_>) -> bool {
        let heard = self.window.last_heartbeat().unwrap_or(self.first_heard);
        self.silence(env.now) >= env.config.failure_detector.dead_node_grace_period
            && env.active > heard + env.config.max_interval()
    }

    /// Returns whether the run is alive and has been silent for a few intervals at most, which is stricter than
    /// `is_alive`.
    pub(super) fn beats_now(&self, env: &Env<'_>) -> bool {
        if self.is_by_verdict {
            return self.silence(env.now) <= env.config.gossip_interval * 2;
        }
        self.phi(env.active, &env.detector).is_some_and(|phi| phi <= env.detector.phi_threshold().min(MAX_BEATING_PHI))
    }

    /// Returns when the run will no longer have [just beaten](Pulse::beats_now) (in active time).
    pub(super) fn stops_beating_at(&self, env: &Env<'_>) -> Option<Instant> {
        if self.is_by_verdict {
            return None;
        }
        self.window.exceeds_at(MAX_BEATING_PHI.min(env.detector.phi_threshold()), &env.detector)
    }

    /// Returns when the run will count as dead if no more heartbeats arrive (in active time).
    pub(super) fn suspect_at(&self, env: &Env<'_>) -> Option<Instant> {
        if self.is_by_verdict { None } else { self.window.suspect_at(&env.detector) }
    }

    /// Lets probes decide the run's liveness.
    pub(super) fn go_by_verdicts(&mut self) {
        self.is_by_verdict = true;
    }

    /// Records that the run was alive at `seen`, according to `by`.
    pub(super) fn see(&mut self, seen: LastSeen, by: Option<&NodeId>) {
        if seen > self.last_seen {
            self.last_seen = seen;
            self.heard_from = by.cloned();
        }
    }

    /// Returns the node that reported the last sign of life.
    pub(super) fn heard_from(&self) -> Option<&NodeId> {
        self.heard_from.as_ref()
    }

    /// Returns the latest instant at which the run is known to have been alive.
    pub(crate) fn last_seen(&self) -> LastSeen {
        self.last_seen
    }

    /// Returns whether the run is alive and still showed signs of life long after `at` (in active time). The last
    /// heartbeats of a stopped node trickle in through slow relays for a while, and prove nothing.
    pub(super) fn has_stayed_alive_since(&self, at: Instant, env: &Env<'_>) -> bool {
        let seen = env.active - self.silence(env.now);
        let was_seen_since = self.is_by_verdict() && env.detector.is_long_after(at, seen);
        self.is_alive(env) && (was_seen_since || self.window.has_beaten_long_after(at, &env.detector))
    }

    /// Returns whether no new heartbeat has arrived for `UNPROVEN_INTERVALS` times `max_interval`.
    pub(super) fn has_had_its_time(&self, env: &Env<'_>) -> bool {
        let last = self.window.last_heartbeat().unwrap_or(self.first_heard);
        env.active > last + env.detector.max_interval() * UNPROVEN_INTERVALS
    }

    /// Merges the signs of life that the same process has shown under another id. `is_condemned` means that the old id
    /// was declared dead.
    pub(super) fn go_on_as(&mut self, env: &Env<'_>, other: &Pulse, is_condemned: bool) {
        self.see(other.last_seen, other.heard_from());
        self.is_by_verdict |= other.is_by_verdict;
        if other.heartbeat <= self.heartbeat {
            return;
        }
        self.heartbeat = other.heartbeat;
        let has_stopped = !self.is_alive(env) || (is_condemned && !other.is_by_verdict);
        if has_stopped && other.is_alive(env) {
            self.window = other.window;
        } else {
            let at = other.window.last_heartbeat().unwrap_or(other.first_heard);
            let at = self.window.last_heartbeat().map_or(at, |last| last.max(at));
            self.window.report_heartbeat(at, &env.detector);
        }
    }

    /// Switches from verdicts to heartbeats. A live run gets half of `max_interval` for its first heartbeat, because
    /// news of many nodes takes time to spread.
    pub(super) fn go_by_heartbeats(&mut self, env: &Env<'_>, is_condemned: bool) {
        if is_condemned {
            self.window.reset();
        } else if self.is_by_verdict {
            self.window.expect_until(env.active + env.detector.max_interval() / 2, &env.detector);
        }
        self.is_by_verdict = false;
    }

    /// Discards a dead run's heartbeat intervals. It needs two heartbeats to come back, or one soon after its last.
    pub(super) fn stop(&mut self) {
        self.window.reset();
    }
}

/// A silence of up to this many mean intervals is no sign that a node has stopped. In a small cluster, where a node is
/// heard of several times per round, that is little more than two rounds.
const MAX_BEATING_PHI: f64 = 4.0;

/// How long a node that was never live is kept without a heartbeat, in multiples of `max_interval`.
pub(super) const UNPROVEN_INTERVALS: u32 = 3;
