//! Detects that this process stalls too often to declare any member dead.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::config::Config;

use super::verdict::time_to_refute;

/// The latest series of long stalls. Each stall postpones the verdicts, and a very long one also drops the open cases. So
/// a process that never runs for long between two of them may conclude nothing.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Stalls(Option<Series>);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Series {
    /// The end of the first stall. One stall makes no series, however long it is.
    since: Instant,
    /// The earliest time for a verdict after the last stall.
    until: Instant,
}

impl Stalls {
    /// Records a stall from `began` to `now`.
    pub(crate) fn note(&mut self, began: Instant, now: Instant, config: &Config) {
        let since = self.0.filter(|series| began < series.until).map_or(now, |series| series.since);
        self.0 = Some(Series { since, until: now + time_to_refute(config) });
    }

    /// Returns whether this process has stalled since `then`, or had only just resumed.
    pub(super) fn has_any_since(&self, then: Instant) -> bool {
        self.0.is_some_and(|series| then < series.until)
    }

    /// Returns for how long stalls have prevented all verdicts.
    pub(super) fn lasted(&self, now: Instant) -> Duration {
        let series = self.0.filter(|series| now < series.until);
        series.map_or(Duration::ZERO, |series| now.saturating_duration_since(series.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config, secs};

    #[test]
    fn stall_series_ends_after_enough_uninterrupted_running() {
        let (mut stalls, config) = (Stalls::default(), config("a"));
        stalls.note(secs(0), secs(100), &config);
        assert_eq!(stalls.lasted(secs(100)), Duration::ZERO);
        stalls.note(secs(101), secs(120), &config);
        assert_eq!([120, 122].map(|now| stalls.lasted(secs(now)).as_secs()), [20, 0]);
        stalls.note(secs(122), secs(140), &config);
        assert_eq!(stalls.lasted(secs(140)), Duration::ZERO);
    }
}
