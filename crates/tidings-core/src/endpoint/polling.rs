//! Recognises a caller whose timers run late, so that its node takes itself for CPU-starved.

use core::time::Duration;

use crate::basics::time::Instant;

/// So many timers must run late during one series of evenly spaced calls. A process that stalls is punctual in between,
/// which ends the series.
const LATE_TIMERS: u64 = 8;

/// A timer that is later than this shows a leap of the clock, or a machine that was suspended.
const MAX_LATENESS: Duration = Duration::from_secs(3_600);

/// Decides when to warn that the node is CPU-starved.
#[derive(Default)]
pub(super) struct Starvation {
    /// When the clock last stepped back. The node takes that for a stall, but it has a warning of its own.
    clock_step: Option<Instant>,
    has_warned: bool,
}

impl Starvation {
    pub(super) fn note_clock_step(&mut self, now: Instant) {
        self.clock_step = Some(now);
    }

    /// Notes since when the node is CPU-starved, if it is. Returns whether the user should be warned, at most once.
    pub(super) fn note(&mut self, now: Instant, busy_since: Option<Instant>) -> bool {
        let is_late = busy_since.is_some_and(|since| now < since + MAX_LATENESS) && busy_since > self.clock_step;
        let warns = is_late && !self.has_warned;
        self.has_warned |= warns;
        warns
    }
}

/// Recognises calls at a fixed rate.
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
