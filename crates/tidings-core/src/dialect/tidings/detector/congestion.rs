//! Tells from false accusations whether gossip overfills a link.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. Random loss hardly ever leads to an
//! accusation. A full link does so all the time, and the accused then refute.
//!
//! On such a link, a single write can start the next storm. So a node that has been congested also reacts to an earlier
//! sign: an answer that has waited in a queue. Other nodes ignore that sign, because jitter looks the same.
//!
//! Protocol: `congestion`.

use core::time::Duration;

use crate::basics::time::Instant;

/// Refutations within this time are one *sign*. The end of a cut brings many at once.
const SIGN_SPACING: Duration = Duration::from_secs(1);

/// Three signs within this time show congestion.
const SIGN_WINDOW: Duration = Duration::from_secs(5);

/// How long congestion lasts after the signs, or after an answer that has waited in a queue.
const HOLD: Duration = Duration::from_secs(10);

/// For how long after the signs a link counts as thin.
const MEMORY: Duration = Duration::from_secs(3_600);

/// An answer has waited in a queue if it takes this much longer than one and a half base round trips.
const QUEUE_DELAY: Duration = Duration::from_millis(50);

/// The recent signs of congestion.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Congestion {
    /// The last two signs, the earlier one first.
    signs: [Option<Instant>; 2],
    /// When the signs last showed congestion.
    shown_at: Option<Instant>,
    /// The first sign of that spell.
    since: Instant,
    /// When this node sent its latest exchange that a live member did not answer.
    lost_at: Instant,
    queued_until: Instant,
}

impl Congestion {
    /// Records the refutation of an accusation.
    pub(super) fn refuted(&mut self, now: Instant) {
        let [first, second] = self.signs;
        if second.is_some_and(|second| now < second + SIGN_SPACING) {
            return;
        }
        if let Some(first) = first.filter(|first| now <= *first + SIGN_WINDOW) {
            if !self.is_shown_within(HOLD, now) && !self.is_present(now) {
                self.since = first;
            }
            self.shown_at = Some(now);
        }
        self.signs = [second, Some(now)];
    }

    /// Records that a member is alive, although it did not answer an exchange that was sent at `sent`.
    pub(super) fn lost(&mut self, sent: Instant) {
        if self.signs[1].is_some_and(|sign| sent < sign + HOLD) {
            self.lost_at = self.lost_at.max(sent);
        }
    }

    /// Records the round trip of a datagram to a member whose shortest one is `base`.
    pub(super) fn answered(&mut self, now: Instant, round_trip: Duration, base: Duration) {
        if round_trip > base * 3 / 2 + QUEUE_DELAY {
            self.queued_until = now + HOLD;
        }
    }

    pub(crate) fn is_present(&self, now: Instant) -> bool {
        self.is_link_thin(now) && (self.is_shown_within(HOLD, now) || now < self.queued_until)
    }

    /// Returns whether a full queue may have caused a loss that long `ago`.
    pub(crate) fn explains(&self, now: Instant, ago: Duration) -> bool {
        self.is_link_thin(now) && now - ago < self.queued_until
    }

    /// Returns whether the signs have shown congestion, and this node has lost an exchange of its own since they began.
    /// So neither a liar nor the end of a cut slows a node whose links are sound.
    pub(super) fn is_link_thin(&self, now: Instant) -> bool {
        self.is_shown_within(MEMORY, now) && self.lost_at > self.since
    }

    fn is_shown_within(&self, time: Duration, now: Instant) -> bool {
        self.shown_at.is_some_and(|shown_at| now < shown_at + time)
    }
}
