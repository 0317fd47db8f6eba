//! A leaky bucket.

use core::time::Duration;

use crate::basics::time::Instant;

/// A leaky bucket whose content is measured in the time that it takes to drain.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Bucket {
    empty_at: Instant,
}

impl Bucket {
    /// Adds `time`. The bucket never holds more than `capacity`.
    pub(crate) fn add(&mut self, now: Instant, time: Duration, capacity: Duration) {
        self.empty_at = (self.empty_at.max(now) + time).min(now + capacity);
    }

    /// Returns when the bucket will hold no more than `burst`.
    pub(crate) fn opens_at(&self, burst: Duration) -> Instant {
        self.empty_at - burst
    }
}
