//! Tells whether gossip has filled one of this node's links.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. So there are two questions:
//!
//! - **Should this node send less?** Its own dials tell: their answers wait in a [`queue`] that does harm, handshakes
//!   hang, so many dials hang that its *window* is full, or so many fail that it cannot get the member table. The node
//!   is then *throttled*.
//! - **Should it wait longer for a verdict?** Only while accusations also prove false. The node is then *congested*.
//!
//! A queue alone may be jitter, a longer route or another program's traffic, and sending less would not shorten it. So
//! it only makes a node *wary*.

mod queue;

use core::ops::RangeInclusive;
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;

use super::busy::BusyMembers;
use super::constants::{
    CAUTION_AFTER_LOSS, HARM_OF_LOSS, HARM_OF_STORM, QUEUE_MEMORY, QUEUE_ONSET, REFUTATION_MEMORY, SIGN_INTERVAL, SLOW,
    THROTTLE_AFTER_HANGING, THROTTLE_AFTER_SLOW_ANSWER, THROTTLE_WHILE_CROWDED_OUT, WARINESS, WINDOW_ONSET,
    WINDOW_PERIOD,
};
pub(super) use queue::Answer;
use queue::Answers;

/// The evidence that a link is full.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Congestion {
    answers: Answers,
    /// The latest refutations of two different members, the later one first. One of them may yet turn out to be busy.
    refutations: [Option<(Instant, NodeHash)>; 2],
    /// When the first refutation came after `REFUTATION_MEMORY` without any.
    refutations_since: Instant,
    /// When a live member last left an exchange unanswered.
    lost_at: Option<Instant>,
    /// Lasts until `QUEUE_MEMORY` after the answers have last shown a queue.
    queue: Period,
    throttled: Period,
    window_until: Instant,
    /// When an answer was last slow, a handshake hung, a member refuted, or an exchange with a live one was lost.
    last_sign: Instant,
    /// When the host of a probed member last accepted a connection, and which member that was.
    accepted: Option<(Instant, NodeHash)>,
}

/// A time without a gap in which a state holds.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Period {
    since: Instant,
    until: Instant,
}

impl Period {
    /// Returns when the period began, if it lasts.
    fn since(self, now: Instant) -> Option<Instant> {
        (now < self.until).then_some(self.since)
    }

    /// Makes the state hold for at least `time` from now.
    fn extend(&mut self, now: Instant, time: Duration) {
        *self = Period { since: self.since(now).unwrap_or(now), until: self.until.max(now + time) };
    }
}

impl Congestion {
    /// Returns whether this node sends less.
    pub(super) fn is_throttled(&self, now: Instant) -> bool {
        self.throttled_since(now).is_some()
    }

    pub(super) fn throttled_since(&self, now: Instant) -> Option<Instant> {
        self.throttled.since(now)
    }

    /// Returns whether this node sends less, and also waits longer.
    ///
    /// Protocol: `congestion`.
    pub(super) fn is_congested(&self, now: Instant) -> bool {
        self.is_throttled(now) && self.has_recent_refutation(now)
    }

    /// Returns whether an accusation has just proved false.
    pub(super) fn has_recent_refutation(&self, now: Instant) -> bool {
        self.has_refutation_within(REFUTATION_MEMORY, now)
    }

    pub(super) fn congested_since(&self, now: Instant) -> Option<Instant> {
        self.is_congested(now).then(|| self.throttled.since.max(self.refutations_since))
    }

    /// Returns whether this node has lately seen a queue.
    pub(super) fn is_wary(&self, now: Instant) -> bool {
        now < self.wary_until()
    }

    fn wary_until(&self) -> Instant {
        self.queue.until - (QUEUE_MEMORY - WARINESS)
    }

    /// Returns whether a full link may explain that `member` has been silent `since` then. A node at rest gets too few
    /// answers to be throttled that quickly. So on a link that has shown a queue, it suffices that the member's host is
    /// up.
    pub(super) fn may_delay(&self, now: Instant, member: NodeHash, since: Instant) -> bool {
        let is_host_up = self.accepted.is_some_and(|(at, probed)| probed == member && at >= since);
        self.is_throttled(now) || (is_host_up && self.queue.since(now).is_some())
    }

    /// Returns whether a queue may have made an exchange fail lately.
    pub(super) fn has_recent_loss(&self, now: Instant) -> bool {
        self.has_loss_within(CAUTION_AFTER_LOSS, now)
    }

    /// Returns from which period the unanswered dials count against the window, or `None` if there is no window.
    ///
    /// The end of a partition brings refutations too, while the dials from before still hang, and many new ones are
    /// under way. So only dials that were made since the refutations began, and are slow, can start the window.
    ///
    /// Protocol: `dial-window`.
    pub(super) fn window(&self, now: Instant) -> Option<RangeInclusive<Instant>> {
        if now < self.window_until {
            return Some(Instant::ZERO..=now);
        }
        self.has_refutation_within(WINDOW_ONSET, now).then(|| self.refutations_since..=now - SLOW)
    }

    /// Records that the window applies, and is full.
    pub(super) fn note_full_window(&mut self, now: Instant) {
        if self.has_refutation_within(WINDOW_ONSET, now) {
            self.window_until = now + WINDOW_PERIOD;
        }
        self.throttled.extend(now, THROTTLE_AFTER_HANGING);
    }

    /// Records that hosts have accepted connections, and their handshakes hang. A host that has vanished accepts none,
    /// so this needs no refutation.
    pub(super) fn note_hanging_handshakes(&mut self, now: Instant) {
        self.last_sign = now;
        self.window_until = now + WINDOW_PERIOD;
        self.throttled.extend(now, THROTTLE_AFTER_HANGING);
    }

    /// Records that the host of `member` has accepted the connection of a probe.
    pub(super) fn note_accepted_probe(&mut self, now: Instant, member: NodeHash) {
        self.accepted = Some((now, member));
    }

    /// Records that loss keeps the member table from this node.
    pub(super) fn note_crowding_out(&mut self, now: Instant) {
        self.last_sign = now;
        self.throttled.extend(now, THROTTLE_WHILE_CROWDED_OUT);
    }

    /// Records that an accusation of `member` has proved false. That of a busy member does not count, because the link
    /// did not cause its silence.
    pub(super) fn note_refutation(&mut self, now: Instant, member: NodeHash, busy: &BusyMembers) {
        if !busy.is_spared(now, member) {
            self.last_sign = now;
            if !self.has_recent_refutation(now) {
                self.refutations_since = now;
            }
            let other = self.refutations.into_iter().flatten().find(|(_, other)| *other != member);
            self.refutations = [Some((now, member)), other];
        }
    }

    /// Forgets the refutations of members that are busy. The report of that may arrive after the refutation.
    pub(super) fn forget_refutations_of_busy(&mut self, now: Instant, busy: &BusyMembers) {
        let mut others = self.refutations.into_iter().flatten().filter(|(_, member)| !busy.is_spared(now, *member));
        self.refutations = [others.next(), others.next()];
    }

    /// Records that a member is alive, although it did not answer an exchange.
    pub(super) fn note_loss(&mut self, now: Instant) {
        self.last_sign = now;
        self.lost_at = Some(now);
    }

    /// Records that most members are silent. Unless the link also shows signs of being full, they are gone or cut
    /// off, and this node stops holding back. Otherwise the dials to them would keep its window full.
    ///
    /// Protocol: `plain-silence`.
    pub(super) fn note_silence(&mut self, now: Instant) {
        if now >= self.last_sign + SIGN_INTERVAL {
            self.throttled.until = self.throttled.until.min(now);
            self.window_until = self.window_until.min(now);
        }
    }

    /// Records an answer. Returns whether it has waited in a queue that does harm, so that the pacer must slow down.
    ///
    /// Protocol: `wariness`, `throttle`.
    pub(super) fn note_answer(&mut self, now: Instant, answer: Answer) -> bool {
        let refuted_at = self.refutations[0].map(|(at, _)| at).unwrap_or_default();
        self.answers.count(now, answer, refuted_at.max(self.throttled.until).max(self.wary_until()));
        if !answer.is_slow() {
            return false;
        }
        self.last_sign = now;

        // On a connection, the retransmissions after a loss look like a queue.
        let is_telling = answer.is_datagram || self.is_congested(now);
        if is_telling && (answer.hides_queue || self.answers.show_queue()) {
            self.queue.extend(now, QUEUE_MEMORY);
        }

        let must_slow_down = self.is_wary(now) && (answer.hides_queue || self.has_harm(now));
        if must_slow_down {
            self.throttled.extend(now, THROTTLE_AFTER_SLOW_ANSWER);
        }
        must_slow_down
    }

    /// Returns whether the queue that makes this node wary seems to have cost exchanges, or caused false accusations.
    fn has_harm(&self, now: Instant) -> bool {
        let follows_storm = self.refutations[1].is_some_and(|(at, _)| now < at + HARM_OF_STORM);
        let begins_with_loss = now < self.queue.since + QUEUE_ONSET && self.has_loss_within(HARM_OF_LOSS, now);
        self.has_recent_refutation(now) || follows_storm || begins_with_loss
    }

    fn has_loss_within(&self, time: Duration, now: Instant) -> bool {
        self.lost_at.is_some_and(|at| now < at + time)
    }

    fn has_refutation_within(&self, time: Duration, now: Instant) -> bool {
        self.refutations[0].is_some_and(|(at, _)| now < at + time)
    }
}

#[cfg(test)]
mod tests;
