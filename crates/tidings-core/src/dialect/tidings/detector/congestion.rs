//! Decides how this node treats a link that gossip may have filled.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. So there are two questions:
//!
//! - **Should this node send less?** Its own dials tell: their answers wait in a [`queue`], handshakes hang, so many
//!   dials hang that its *window* is full, or so many fail that it cannot get the member table. The node is then
//!   *throttled*. A mistake costs little, so little evidence suffices.
//! - **Should it wait longer for a verdict?** Only while accusations also prove false. The node is then *congested*,
//!   which is the state that users see.
//!
//! On a link that has been full, a single write can start the next storm. So a node that has seen the queue stays *wary*:
//! one slow answer throttles it again.

mod queue;

use core::ops::RangeInclusive;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

use super::busy::Busy;
pub(super) use queue::Answer;
use queue::{Answers, SLOW};

/// How long a slow answer throttles a wary node.
const THROTTLE_AFTER_SLOW_ANSWER: Duration = Duration::from_secs(10);

/// How long a full window or hanging handshakes throttle a node.
const THROTTLE_AFTER_HANGING: Duration = Duration::from_secs(5);

/// How long a node stays throttled that is crowded out. The messages that show this get through only now and then.
const THROTTLE_WHILE_CROWDED_OUT: Duration = Duration::from_secs(10);

/// For this long after a refutation, a throttled node is congested.
const PATIENCE: Duration = Duration::from_secs(15);

/// For how long a node stays wary after it has seen a queue. Jitter sometimes produces that much evidence.
const BRIEF_MEMORY: Duration = Duration::from_secs(20);

/// For how long a node stays wary after it has seen a queue while it was congested.
const MEMORY: Duration = Duration::from_secs(900);

/// So many slow answers with hardly a loss are jitter, and the node is no longer wary.
const MAX_SLOW_WITHOUT_LOSS: u8 = 32;

/// The window begins to apply if it is full this soon after a refutation. Dials hang when a rack has vanished too, but
/// then nobody refutes.
const WINDOW_ONSET: Duration = Duration::from_secs(1);

/// For how long the window applies.
const WINDOW_PERIOD: Duration = Duration::from_secs(30);

/// The evidence that a link is full.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Congestion {
    answers: Answers,
    /// The latest refutations of two different members, the later one first. One of them may yet turn out to be busy.
    refutations: [Option<(Instant, NodeHash)>; 2],
    /// When the first refutation came after `PATIENCE` without any.
    refutations_since: Instant,
    /// The number of slow answers while this node was wary. A loss halves the count instead of resetting it, because
    /// jitter also causes losses: peers ignore a question that a later one has overtaken.
    slow_without_loss: u8,
    wary_until: Instant,
    window_until: Instant,
    throttled_until: Instant,
    /// When this node last became congested.
    congested_since: Instant,
}

impl Congestion {
    /// Returns whether this node sends less.
    pub(crate) fn is_throttled(&self, now: Instant) -> bool {
        now < self.throttled_until
    }

    /// Returns whether this node sends less, and also waits longer.
    ///
    /// Protocol: `congestion`.
    pub(crate) fn is_congested(&self, now: Instant) -> bool {
        self.is_throttled(now) && self.has_recent_refutation(now)
    }

    /// Returns whether an accusation has just proved false.
    pub(super) fn has_recent_refutation(&self, now: Instant) -> bool {
        self.has_refutation_within(PATIENCE, now)
    }

    /// Returns since when this node has been congested, if it is.
    pub(crate) fn since(&self, now: Instant) -> Option<Instant> {
        self.is_congested(now).then_some(self.congested_since)
    }

    /// Returns whether one slow answer throttles this node.
    pub(super) fn is_wary(&self, now: Instant) -> bool {
        now < self.wary_until
    }

    /// Returns from which period the unanswered dials count against the window, or `None` if there is no window.
    ///
    /// The end of a cut brings refutations too, while the dials from the cut still hang, and many new ones are under way.
    /// So only dials that were made since the refutations began, and are slow, can start the window.
    ///
    /// Protocol: `dial-window`.
    pub(super) fn window(&self, now: Instant) -> Option<RangeInclusive<Instant>> {
        if now < self.window_until {
            return Some(Instant::ZERO..=now);
        }
        self.has_refutation_within(WINDOW_ONSET, now).then(|| self.refutations_since..=now - SLOW)
    }

    /// Records that the window applies, and is full.
    pub(crate) fn note_full_window(&mut self, now: Instant) {
        if self.has_refutation_within(WINDOW_ONSET, now) {
            self.window_until = now + WINDOW_PERIOD;
        }
        self.throttle(now, THROTTLE_AFTER_HANGING);
    }

    /// Records that hosts have accepted connections, and their handshakes hang. A host that has vanished accepts none, so
    /// this needs no refutation.
    pub(crate) fn note_hanging_handshakes(&mut self, now: Instant) {
        self.window_until = now + WINDOW_PERIOD;
        self.throttle(now, THROTTLE_AFTER_HANGING);
    }

    /// Records that loss keeps the member table from this node.
    pub(super) fn note_crowding_out(&mut self, now: Instant) {
        self.throttle(now, THROTTLE_WHILE_CROWDED_OUT);
    }

    /// Records that an accusation of `member` has proved false. That of a busy member does not count, because the link
    /// did not cause its silence.
    pub(crate) fn note_refutation(&mut self, now: Instant, member: NodeHash, busy: &Busy) {
        if !busy.is_spared(now, member) {
            self.prepare_for_congestion(now);
            if !self.has_recent_refutation(now) {
                self.refutations_since = now;
            }
            let other = self.refutations.into_iter().flatten().find(|(_, other)| *other != member);
            self.refutations = [Some((now, member)), other];
        }
    }

    /// Forgets the refutations of members that are busy. The report of that may arrive after the refutation.
    pub(crate) fn excuse(&mut self, now: Instant, busy: &Busy) {
        let mut others = self.refutations.into_iter().flatten().filter(|(_, member)| !busy.is_spared(now, *member));
        self.refutations = [others.next(), others.next()];
    }

    /// Records that a member is alive, although it did not answer an exchange.
    pub(super) fn note_loss(&mut self) {
        self.slow_without_loss /= 2;
    }

    /// Records an answer. Returns whether it has waited in a queue, so that the pacer must slow down.
    ///
    /// Protocol: `throttle`, `wariness`.
    pub(super) fn note_answer(&mut self, now: Instant, answer: Answer) -> bool {
        let refuted_at = self.refutations[0].map(|(at, _)| at).unwrap_or_default();
        self.answers.count(now, answer, refuted_at.max(self.throttled_until));
        if !answer.is_slow() {
            return false;
        }

        if answer.hides_queue || self.answers.show_queue() {
            if self.is_congested(now) {
                self.wary_until = now + MEMORY;
            } else if answer.is_datagram {
                // On a connection, the retransmissions after a loss look like a queue.
                self.wary_until = self.wary_until.max(now + BRIEF_MEMORY);
            }
        }
        if !self.is_wary(now) {
            return false;
        }

        self.throttle(now, THROTTLE_AFTER_SLOW_ANSWER);
        self.slow_without_loss = self.slow_without_loss.saturating_add(1);
        if self.slow_without_loss >= MAX_SLOW_WITHOUT_LOSS {
            self.wary_until = now;
        }
        true
    }

    fn throttle(&mut self, now: Instant, time: Duration) {
        self.prepare_for_congestion(now);
        self.throttled_until = self.throttled_until.max(now + time);
    }

    /// Notes the time before a change that may make this node congested.
    fn prepare_for_congestion(&mut self, now: Instant) {
        self.congested_since = self.since(now).unwrap_or(now);
    }

    fn has_refutation_within(&self, time: Duration, now: Instant) -> bool {
        self.refutations[0].is_some_and(|(at, _)| now < at + time)
    }
}

#[cfg(test)]
mod tests;
