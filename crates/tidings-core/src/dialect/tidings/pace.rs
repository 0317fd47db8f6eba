//! Measures how long exchanges take, which determines their timeout.

use core::time::Duration;

/// The smoothed mean and deviation of exchange durations, computed as TCP does for its retransmission timeout.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Pace {
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::time::span"))]
    mean: Duration,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::time::span"))]
    deviation: Duration,
}

/// The cap on the adaptive timeout, however slow exchanges are.
const LONGEST: Duration = Duration::from_secs(5);

impl Pace {
    /// Records that an exchange was answered after `time`.
    pub(super) fn took(&mut self, time: Duration) {
        if self.mean.is_zero() {
            (self.mean, self.deviation) = (time, time / 2);
            return;
        }
        let off = self.mean.abs_diff(time);
        self.deviation = self.deviation * 3 / 4 + off / 4;
        self.mean = self.mean * 7 / 8 + time / 8;
    }

    /// Returns the timeout for an exchange, which is at least `least`.
    pub(super) fn timeout(&self, least: Duration) -> Duration {
        (self.mean + self.deviation * 4).clamp(least, LONGEST.max(least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: Duration = Duration::from_millis(500);

    #[test]
    fn quick_links_have_the_least_and_slow_ones_what_they_need() {
        let mut pace = Pace::default();
        assert_eq!(pace.timeout(LEAST), LEAST);
        (0..50).for_each(|_| pace.took(Duration::from_millis(40)));
        assert_eq!(pace.timeout(LEAST), LEAST);
        (0..50).for_each(|number| pace.took(Duration::from_millis(850 + number % 5 * 30)));
        let timeout = pace.timeout(LEAST);
        assert!((Duration::from_millis(970)..Duration::from_millis(1_400)).contains(&timeout), "{timeout:?}");
        (0..50).for_each(|_| pace.took(Duration::from_secs(3_600)));
        assert_eq!(pace.timeout(LEAST), LONGEST);
    }
}
