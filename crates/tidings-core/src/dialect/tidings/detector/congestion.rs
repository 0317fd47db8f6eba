//! Tells from false accusations whether gossip overfills a link.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. Random loss hardly ever leads to an
//! accusation. A full link does so all the time, and the accused then refute.
//!
//! On such a link, a single write can start the next storm. So a node that has been congested also reacts to an earlier
//! sign: an answer that has waited in a queue. That sign also throttles the pacer. Other nodes ignore it, because jitter
//! looks the same.
//!
//! A long queue delays the refutations, too. It shows itself by answers that are far too late while others are missing.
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
const MEMORY: Duration = Duration::from_secs(900);

/// An answer has waited in a queue if it takes this much longer than one and a half base round trips.
const QUEUE_DELAY: Duration = Duration::from_millis(50);

/// A datagram that has waited this long on a lossy network shows a thin link. Random loss delays no datagram.
const LONG_QUEUE_DELAY: Duration = Duration::from_millis(1_500);

/// So many queued answers with hardly a loss are jitter, and the link no longer counts as thin.
const MAX_QUEUED: u8 = 32;

/// The recent signs of congestion.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Congestion {
    /// The last two signs, the earlier one first.
    signs: [Option<Instant>; 2],
    /// The latest *spell* of frequent signs: its first sign, and `HOLD` after its last.
    spell: (Instant, Instant),
    /// When this node sent its latest exchange that a live member did not answer.
    lost_at: Instant,
    /// The count of queued answers. A loss only halves it, because jitter causes some: an overtaken question is ignored.
    queued: u8,
    present_until: Instant,
    thin_until: Instant,
}

impl Congestion {
    /// Records the refutation of an accusation.
    pub(super) fn refuted(&mut self, now: Instant) {
        let [first, second] = self.signs;
        if second.is_some_and(|second| now < second + SIGN_SPACING) {
            return;
        }
        if let Some(first) = first.filter(|first| now <= *first + SIGN_WINDOW) {
            let (start, end) = self.spell;
            self.spell = (if now < end { start } else { first }, now + HOLD);
            self.confirm_spell();
        }
        self.signs = [second, Some(now)];
    }

    /// Records that a member is alive, although it did not answer an exchange that was sent at `sent`.
    pub(super) fn lost(&mut self, sent: Instant) {
        self.lost_at = self.lost_at.max(sent);
        self.queued /= 2;
        self.confirm_spell();
    }

    /// A spell counts only if this node has lost an exchange during it. So neither false refutations nor the end of a cut
    /// slow a node that all members answer.
    fn confirm_spell(&mut self) {
        let (start, end) = self.spell;
        if start < self.lost_at && self.lost_at < end {
            self.present_until = self.present_until.max(end);
            self.thin_until = end + MEMORY;
        }
    }

    /// Records the round trip of a question to a member whose shortest one is `base`. Returns whether it has waited in the
    /// queue of a thin link. `is_amid_loss` says whether it came in a datagram while other exchanges fail.
    pub(super) fn answered(&mut self, now: Instant, round_trip: Duration, base: Duration, is_amid_loss: bool) -> bool {
        let delay = round_trip.saturating_sub(base * 3 / 2);
        if is_amid_loss && delay > LONG_QUEUE_DELAY {
            self.thin_until = now + MEMORY;
            self.queued = 0;
        }

        let has_waited = self.is_link_thin(now) && delay > QUEUE_DELAY;
        if has_waited {
            self.present_until = now + HOLD;
            self.queued = self.queued.saturating_add(1);
            if self.queued >= MAX_QUEUED {
                self.thin_until = now;
            }
        }
        has_waited
    }

    pub(crate) fn is_present(&self, now: Instant) -> bool {
        now < self.present_until
    }

    pub(super) fn is_link_thin(&self, now: Instant) -> bool {
        now < self.thin_until
    }
}
