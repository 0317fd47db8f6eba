//! Recognises a caller that runs the timers at a fixed rate, whose node takes itself for CPU-starved.

use core::time::Duration;

use crate::basics::time::Instant;

/// So many timers must run late during one series of evenly spaced calls. A process that stalls is punctual in between,
/// which ends the series.
const LATE_TIMERS: u64 = 8;

#[derive(Default)]
pub(super) struct Polling {
    last_call: Instant,
    /// The first interval of the series, and the node's count of late timers at that time.
    interval: Duration,
    late_before: u64,
    has_warned: bool,
}

impl Polling {
    /// Notes a call of `handle_timeout`. Returns the interval between calls if the user should be warned, at most once.
    pub(super) fn note(&mut self, now: Instant, timers_late: u64) -> Option<Duration> {
        let interval = now.saturating_duration_since(self.last_call);
        if self.has_warned || interval.is_zero() {
            return None;
        }

        self.last_call = now;
        if interval.abs_diff(self.interval) > self.interval / 3 {
            self.interval = interval;
            self.late_before = timers_late;
        }
        self.has_warned = timers_late >= self.late_before + LATE_TIMERS;
        self.has_warned.then_some(interval)
    }
}
