//! Tells from false accusations whether gossip overfills a link.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. Random loss hardly ever leads to an
//! accusation. A full link does so all the time, and the accused then refute.
//!
//! Protocol: `congestion`.

use core::time::Duration;

use crate::basics::time::Instant;

/// Refutations within this time are one *sign*. The end of a cut brings many at once.
const SIGN_SPACING: Duration = Duration::from_secs(1);

/// Three signs within this time show congestion.
const SIGN_WINDOW: Duration = Duration::from_secs(5);

/// How long congestion lasts after the signs. The failure ratio is still high, so the usual probes would fill the link again.
const HOLD: Duration = Duration::from_secs(60);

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
}

impl Congestion {
    /// Records the refutation of an accusation.
    pub(super) fn refuted(&mut self, now: Instant) {
        let [first, second] = self.signs;
        if second.is_some_and(|second| now < second + SIGN_SPACING) {
            return;
        }
        if let Some(first) = first.filter(|first| now <= *first + SIGN_WINDOW) {
            if !self.is_shown(now) {
                self.since = first;
            }
            self.shown_at = Some(now);
        }
        self.signs = [second, Some(now)];
    }

    /// Records that a member is alive, although it did not answer an exchange that was sent at `sent`.
    pub(super) fn lost(&mut self, sent: Instant) {
        self.lost_at = self.lost_at.max(sent);
    }

    /// Returns whether the signs show congestion, and this node has lost an exchange of its own since they began. So
    /// neither a liar nor the end of a cut slows a node whose links are sound.
    pub(crate) fn is_present(&self, now: Instant) -> bool {
        self.is_shown(now) && self.lost_at > self.since
    }

    fn is_shown(&self, now: Instant) -> bool {
        self.shown_at.is_some_and(|shown_at| now < shown_at + HOLD)
    }
}
