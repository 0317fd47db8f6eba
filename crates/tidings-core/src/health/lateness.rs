//! Tells from late timers whether this process is short of processor time, or *busy*.
//!
//! A process cannot see its CPU quota or its neighbours. But when it gets too little time, its timers fire late.
//!
//! Protocol: `busy-threshold`.

use core::time::Duration;

use crate::basics::time::Instant;

use super::constants::{BUSY_THRESHOLD, RECOVERY_TIME};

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
        (now < self.busy_until()).then_some(self.first_at)
    }

    pub(super) fn busy_until(&self) -> Instant {
        if self.sum >= BUSY_THRESHOLD { self.last_at + RECOVERY_TIME } else { Instant::ZERO }
    }
}
