//! Local health, as Lifeguard calls it: what a node knows about its own condition.
//!
//! A member may seem silent because this node is short of processor time, or because its link is lossy or full. Probing
//! harder would then make things worse, and a quick verdict would be false. So the rest of the core reports what it
//! observes to [`LocalHealth`], and asks its [`Policy`] what it may do. Only this module knows which observations mean
//! trouble.
//!
//! | observation | judged in |
//! |---|---|
//! | timers that run late | [`lateness`] |
//! | stalls and pauses of the process | [`pauses`] |
//! | members that report being short of processor time | [`busy`] |
//! | exchanges that fail | [`loss`]; [`heartbeat_loss`] in aiocluster's dialect |
//! | how long answers take | [`round_trips`] |
//! | slow answers, hanging dials and refutations | [`congestion`] |
//!
//! All thresholds are in [`constants`]. The idea is from "Lifeguard: Local Health Awareness for More Accurate Failure
//! Detection" (Dadgar et al., 2017).

mod busy;
mod congestion;
mod constants;
mod heartbeat_loss;
mod lateness;
mod loss;
mod pauses;
mod policy;
mod round_trips;
mod status;

use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, Moment};
use crate::config::Config;
use crate::exchange::Outcome;
use crate::members::Peer;
use crate::pacer::Carrier;
use crate::wire::tidings::BusyMember;

use constants::{FARTHEST, LATE, MAX_STALL, NEARBY, NEWCOMERS_ONE_IN, ROUNDS_AS_NEWCOMER, ROUNDS_TO_JOIN};
pub(crate) use policy::{Policy, TokenDemand};
pub(crate) use status::Status;

/// The observations from which a node judges its own condition.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LocalHealth {
    lateness: lateness::Lateness,
    heartbeat_loss: heartbeat_loss::HeartbeatLoss,
    // The others affect only the tidings dialect.
    pauses: pauses::Pauses,
    busy: busy::BusyMembers,
    loss: loss::Loss,
    round_trips: round_trips::RoundTrips,
    congestion: congestion::Congestion,
}

/// What a late timer changes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LateTimer {
    /// Until when this node must save processor time, unless further timers are late. In the past if it need not.
    pub(crate) saves_cpu_until: Instant,
    /// Whether that has just begun, so that peers should hear of it soon.
    pub(crate) is_news: bool,
}

/// What a pause of this process changes for the members that are being probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterPause {
    KeepEvidence,
    DropEvidence,
}

/// The first answer in an exchange that this node has opened.
#[derive(Clone, Copy)]
pub(crate) struct TimedAnswer<'a> {
    pub(crate) member: NodeHash,
    /// `None` if the sender is no member.
    pub(crate) peer: Option<&'a Peer>,
    pub(crate) carrier: Carrier,
    pub(crate) round_trip: Duration,
}

/// The member counts that a peer's message allows this node to compare.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberCounts {
    /// The live members that the peer counts, up to this node's limit.
    pub(crate) expected: usize,
    /// The members that this node knows, with itself.
    pub(crate) known: usize,
    /// Whether this node has fetched the member table.
    pub(crate) has_table: bool,
}

impl LocalHealth {
    /// Returns what this node may do at the moment.
    pub(crate) fn policy<'a>(&'a self, now: Instant, config: &'a Config) -> Policy<'a> {
        Policy::new(self, now, config)
    }

    /// Returns this node's condition, for users and peers. Decisions go through [`Self::policy`].
    pub(crate) fn status(&self, now: Instant) -> Status<'_> {
        Status::new(self, now)
    }

    /// Returns the share of failed exchanges by which the detector of aiocluster's dialect stretches its waits.
    pub(crate) fn heartbeat_failure_ratio(&self) -> f64 {
        self.heartbeat_loss.failure_ratio()
    }

    /// Drops what only the tidings dialect keeps up to date. Called when the dialect changes.
    pub(crate) fn reset_for_dialect(&mut self) {
        *self = LocalHealth { lateness: self.lateness, heartbeat_loss: self.heartbeat_loss, ..LocalHealth::default() };
    }

    /// Lets old observations expire. Called once per round of the tidings dialect.
    pub(crate) fn begin_round(&mut self, now: Instant, config: &Config) {
        self.busy.expire(now);
        if !self.loss.is_heavy() {
            self.round_trips.fade_connections(config.detection.probe_timeout);
        }
    }

    // ---- this process ----

    /// Returns the shortest delay of a timer that is worth reporting, or `None` if the node ignores its lateness.
    pub(crate) fn least_lateness(config: &Config) -> Option<Duration> {
        config.detect_lateness.then_some(LATE)
    }

    /// Records that a timer has run `late`. Returns `None` if that is too little to count.
    pub(crate) fn note_timer(&mut self, now: Instant, late: Duration, config: &Config) -> Option<LateTimer> {
        if late < LocalHealth::least_lateness(config)? {
            return None;
        }
        let was_busy = self.lateness.busy_since(now - late).is_some();
        self.lateness.note(now, late);
        let saves_cpu_until = self.lateness.busy_until();
        Some(LateTimer { saves_cpu_until, is_news: now < saves_cpu_until && !was_busy })
    }

    /// Records a *stall*: this process did not run from `expected` to `now`. The node calls one of over a round a
    /// *pause*, and this returns whether such a pause goes to [`Self::note_pause`]. A node that detects its lateness
    /// already gives its dials more time, and so ignores the short ones.
    pub(crate) fn note_stall(&mut self, expected: Instant, now: Instant, config: &Config) -> bool {
        let is_long = now > expected + MAX_STALL;
        if is_long {
            self.pauses.note_stall(expected, now, policy::time_to_refute(config));
        }
        is_long || !config.detect_lateness
    }

    /// Records the end of a pause of this process that began at `stopped_at`.
    pub(crate) fn note_pause(&mut self, at: Moment, stopped_at: Moment, config: &Config) -> AfterPause {
        self.pauses.note_pause(at, stopped_at, config.detect_lateness, policy::time_to_refute(config))
    }

    // ---- busy members ----

    /// Records what a message says about processor time: for how long its `sender` has been busy, and which `others` it
    /// has heard to be. The message was written no earlier than `written`.
    pub(crate) fn note_busy_reports(
        &mut self,
        now: Instant,
        sender: NodeHash,
        busy_for: Option<Duration>,
        written: Instant,
        others: impl Iterator<Item = BusyMember>,
    ) {
        self.busy.hear_own(now, sender, busy_for);
        others.for_each(|reported| self.busy.hear_of(written, reported));
        self.congestion.forget_refutations_of_busy(now, &self.busy);
    }

    /// Drops what is known of a run that is no member any more.
    pub(crate) fn forget(&mut self, member: NodeHash) {
        self.busy.forget(member);
    }

    // ---- answers and losses ----

    /// Records the outcome of an exchange that this node has opened to a live node in aiocluster's dialect.
    pub(crate) fn note_heartbeat_exchange(&mut self, outcome: Outcome) {
        self.heartbeat_loss.exchange_over(outcome);
    }

    /// Records whether a round's or a news exchange was answered, whoever its member is.
    pub(crate) fn note_gossip(&mut self, is_answered: bool) {
        self.loss.note_gossip(is_answered);
    }

    /// Records whether a round's exchange with a trusted member was answered. These measure the packet loss.
    pub(crate) fn note_round_exchange(&mut self, is_answered: bool) {
        self.loss.note_round_exchange(is_answered);
    }

    /// Takes back unanswered rounds that have turned out to say nothing about the network.
    pub(crate) fn take_back_losses(&mut self, count: u8) {
        self.loss.take_back(count);
    }

    /// Records that a member is alive, although it has left an exchange unanswered.
    pub(crate) fn note_lost_exchange(&mut self, now: Instant) {
        self.congestion.note_loss(now);
    }

    /// Records how long an answer has taken, in this node's round number `rounds`. Returns whether it has waited in a
    /// queue that does harm, so that the pacer must slow down.
    ///
    /// The search for a queue skips new connections, whose handshakes add round trips. It also skips the answer if
    /// either side is short of processor time, which explains any delay.
    #[must_use]
    pub(crate) fn note_round_trip(&mut self, now: Instant, rounds: u64, answer: TimedAnswer<'_>) -> bool {
        let TimedAnswer { member, peer, carrier, round_trip } = answer;
        self.round_trips.note(carrier, round_trip);

        let Some(peer) = peer else { return false };
        if carrier == Carrier::Connection || self.lateness.busy_since(now).is_some() || self.busy.is_spared(now, member)
        {
            return false;
        }
        let is_datagram = carrier == Carrier::Datagrams;
        let hides_queue = is_datagram && rounds < ROUNDS_AS_NEWCOMER && self.hides_queue(now, peer, round_trip);
        let answer = congestion::Answer { round_trip, base: peer.base_round_trip(), is_datagram, hides_queue };
        self.congestion.note_answer(now, answer)
    }

    /// Returns whether even the shortest round trip to `peer` seems to include a queue. One that was there when this
    /// node started looks like distance, so it takes severe loss to reveal it, or heavy loss and a false accusation.
    ///
    /// Protocol: `hidden-queue`.
    fn hides_queue(&self, now: Instant, peer: &Peer, round_trip: Duration) -> bool {
        // The first question to a member takes two round trips, for the token.
        let shortest =
            if peer.round_trip().is_some() { round_trip.min(peer.base_round_trip()) } else { round_trip / 2 };
        let is_storm = self.loss.is_heavy() && self.congestion.has_recent_refutation(now);
        (is_storm && shortest > NEARBY) || (self.loss.is_severe() && shortest > FARTHEST)
    }

    // ---- other signs of a full link ----

    /// Records that an accusation of `member` has proved false.
    pub(crate) fn note_refutation(&mut self, now: Instant, member: NodeHash) {
        self.congestion.note_refutation(now, member, &self.busy);
    }

    /// Records that the host of `member` has accepted the connection of a probe.
    pub(crate) fn note_accepted_probe(&mut self, now: Instant, member: NodeHash) {
        self.congestion.note_accepted_probe(now, member);
    }

    /// Records whether the handshakes with two members are [overdue](Policy::handshake_timeout), and whether the
    /// [window](Policy::window) is full.
    ///
    /// A full link lets the short segments of TCP's own handshake through, and drops the long ones that follow. Heavy
    /// packet loss has the same effect, and so has this node's own lateness.
    ///
    /// Protocol: `hanging-handshakes`.
    pub(crate) fn note_open_dials(&mut self, now: Instant, are_handshakes_overdue: bool, is_window_full: bool) {
        if are_handshakes_overdue && !self.loss.is_heavy() && self.lateness.busy_since(now).is_none() {
            self.congestion.note_hanging_handshakes(now);
        } else if is_window_full {
            self.congestion.note_full_window(now);
        }
    }

    /// Records how many members a peer counts, in this node's round number `rounds`.
    ///
    /// A node that starts behind a full link has seen no calm times, and hears no refutations. Its only evidence is
    /// that it loses many packets, and cannot get the member table.
    ///
    /// Protocol: `crowded-out`.
    pub(crate) fn note_member_counts(&mut self, now: Instant, rounds: u64, counts: MemberCounts) {
        let MemberCounts { expected, known, has_table } = counts;
        if (ROUNDS_TO_JOIN..ROUNDS_AS_NEWCOMER).contains(&rounds)
            && (expected - expected / NEWCOMERS_ONE_IN > known || !has_table)
            && self.loss.is_heavy()
        {
            self.congestion.note_crowding_out(now);
        }
    }

    /// Records that most members are silent.
    pub(crate) fn note_silence(&mut self, now: Instant) {
        self.congestion.note_silence(now);
    }
}

#[cfg(test)]
mod tests;
