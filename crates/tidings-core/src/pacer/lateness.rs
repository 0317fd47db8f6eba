//! Tells from late timers whether this process is short of processor time.
//!
//! Protocol: `busy-threshold`.

use core::time::Duration;

use crate::basics::time::Instant;

/// A timer that runs this much later than it was set for is late. Schedulers and timer wheels account for less.
pub(crate) const LATE: Duration = Duration::from_millis(50);

/// A node is *busy* once its timers have been late by this much in all. That is early on purpose: under a quota, stalls
/// grow from a fifth of a second to many seconds when the demand does not even double.
const BUSY_THRESHOLD: Duration = Duration::from_millis(150);

/// Lateness is forgotten once timers have been on time for this long.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The recent lateness of this node's timers.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Lateness {
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    sum: Duration,
    /// When the first of these timers was due, and when the last one ran.
    first_at: Instant,
    last_at: Instant,
}

impl Lateness {
    /// Adds a timer that ran `late`. The sum starts anew if timers had been on time for `RECOVERY_TIME`.
    pub(super) fn note(&mut self, now: Instant, late: Duration) {
        let due = now - late;
        if self.sum.is_zero() || due >= self.last_at + RECOVERY_TIME {
            self.sum = Duration::ZERO;
            self.first_at = due;
        }
        self.sum = self.sum.saturating_add(late).min(BUSY_THRESHOLD);
        self.last_at = now;
    }

    pub(super) fn busy_since(&self, now: Instant) -> Option<Instant> {
        if self.sum >= BUSY_THRESHOLD && now < self.last_at + RECOVERY_TIME { Some(self.first_at) } else { None }
    }
}
