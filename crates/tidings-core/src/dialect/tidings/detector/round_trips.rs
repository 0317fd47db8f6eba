//! Measures how long exchanges take, which determines their timeout.

use core::time::Duration;

/// The smoothed mean and deviation of exchange durations, computed as TCP does for its retransmission timeout.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RoundTrips {
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    mean: Duration,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    deviation: Duration,
}

/// The cap on the adaptive timeout, however slow exchanges are.
const MAX_TIMEOUT: Duration = Duration::from_secs(5);

impl RoundTrips {
    /// Records that an exchange was answered after `time`.
    pub(super) fn took(&mut self, time: Duration) {
        if !self.is_measured() {
            self.mean = time;
            self.deviation = time / 2;
            return;
        }
        let off = self.mean.abs_diff(time);
        self.deviation = self.deviation * 3 / 4 + off / 4;
        self.mean = self.mean * 7 / 8 + time / 8;
    }

    /// Lets old measurements count less, by half in about eleven calls, while the timeout exceeds `floor`.
    pub(super) fn fade(&mut self, floor: Duration) {
        if self.timeout(Duration::ZERO) > floor {
            self.mean -= self.mean / 16;
            self.deviation -= self.deviation / 16;
        }
    }

    /// Returns whether any exchange has been answered.
    pub(super) fn is_measured(&self) -> bool {
        !self.mean.is_zero()
    }

    /// Returns the timeout for an exchange, which is at least `min`.
    pub(super) fn timeout(&self, min: Duration) -> Duration {
        (self.mean + self.deviation * 4).clamp(min, MAX_TIMEOUT.max(min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: Duration = Duration::from_millis(500);

    #[test]
    fn timeout_follows_round_trip_time_within_bounds() {
        let mut round_trips = RoundTrips::default();
        assert_eq!(round_trips.timeout(LEAST), LEAST);
        (0..50).for_each(|_| round_trips.took(Duration::from_millis(40)));
        assert_eq!(round_trips.timeout(LEAST), LEAST);
        (0..50).for_each(|number| round_trips.took(Duration::from_millis(850 + number % 5 * 30)));
        let timeout = round_trips.timeout(LEAST);
        assert!((Duration::from_millis(970)..Duration::from_millis(1_400)).contains(&timeout), "{timeout:?}");
        (0..50).for_each(|_| round_trips.took(Duration::from_secs(3_600)));
        assert_eq!(round_trips.timeout(LEAST), MAX_TIMEOUT);
    }
}
