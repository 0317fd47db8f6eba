//! A clock that measures how long this process has been running, without pauses.

use core::time::Duration;

use crate::basics::time::Instant;

/// A clock that stands still while this process does.
///
/// When the caller comes back later than the deadline it was given, this process (or its machine) was stopped, and
/// every peer would look silent. The clock leaves out that time, so that a local pause accuses nobody.
///
/// Timers that are about equally late in every round are no pause: the process is just slow. This usual lateness is
/// learned, up to a bound, and counts as running time. Otherwise the clock would barely advance, and no death would be
/// detected.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ActiveClock {
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    paused: Duration,
    /// The average lateness of timers.
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    usual_lateness: Duration,
}

/// The number of timers that the moving average roughly covers.
const SMOOTHING_DIVISOR: u32 = 8;

impl ActiveClock {
    /// Compares an input's time with the time at which one was `expected`. Returns whether it found a pause, which the
    /// clock then omits. Lateness of up to `tolerance` beyond the usual is no pause.
    pub(crate) fn notice(&mut self, now: Instant, expected: Instant, tolerance: Duration) -> bool {
        let late = now.saturating_duration_since(expected);
        let pause = late.saturating_sub(self.usual_lateness);
        if pause <= tolerance {
            return false;
        }
        self.paused = self.paused.saturating_add(pause);
        true
    }

    /// Updates the usual lateness with a timer that was set for `deadline`, counting at most `max_lateness`. Call it
    /// after `notice`.
    pub(crate) fn timer_came(&mut self, now: Instant, deadline: Instant, max_lateness: Duration) {
        if now >= deadline {
            let late = now.saturating_duration_since(deadline).min(max_lateness);
            self.usual_lateness =
                self.usual_lateness - self.usual_lateness / SMOOTHING_DIVISOR + late / SMOOTHING_DIVISOR;
        }
    }

    /// Returns the active time at `now`.
    pub(crate) fn at(&self, now: Instant) -> Instant {
        now - self.paused
    }

    /// Returns when the active time will reach `active`, if there is no further pause.
    pub(crate) fn when(&self, active: Instant) -> Instant {
        active + self.paused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Duration = Duration::from_secs(1);
    const MAX_USUAL: Duration = Duration::from_secs(2);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn active_clock_excludes_pauses_beyond_the_tolerance() {
        let mut clock = ActiveClock::default();
        assert!(!clock.notice(at(4_000), at(4_000), TOLERANCE));
        assert!(clock.notice(at(65_000), at(5_000), TOLERANCE));
        assert!(!clock.notice(at(66_000), at(65_000), TOLERANCE));
        assert_eq!(clock.at(at(66_000)), at(6_000));
        assert_eq!(clock.when(at(6_000)), at(66_000));
    }

    /// Returns the active and real time after `timers` timers, each set 100 ms ahead and late by `late_ms`.
    fn shows_after(timers: u64, late_ms: u64) -> (u64, u64) {
        let mut clock = ActiveClock::default();
        let mut now = 0;
        for _ in 0..timers {
            let deadline = now + 100;
            now = deadline + late_ms;
            clock.notice(at(now), at(deadline), TOLERANCE);
            clock.timer_came(at(now), at(deadline), MAX_USUAL);
        }
        let active = clock.at(at(now)).saturating_duration_since(Instant::ZERO);
        (u64::try_from(active.as_millis()).unwrap_or(u64::MAX), now)
    }

    #[test]
    fn consistent_timer_lateness_does_not_count_as_a_pause() {
        for late_ms in [900, 1_100, 2_000, 2_900] {
            let (active, now) = shows_after(100, late_ms);
            assert!(active * 10 > now * 8, "late by {late_ms} ms: {active} of {now}");
        }
        // Lateness beyond `MAX_USUAL` counts as a pause.
        let (active, now) = shows_after(100, 10_000);
        assert!((now / 6..now / 4).contains(&active), "{active} of {now}");
    }

    #[test]
    fn long_pause_does_not_mask_the_next_pause() {
        let mut clock = ActiveClock::default();
        let hour = 3_600_000;
        assert!(clock.notice(at(hour), at(0), TOLERANCE));
        clock.timer_came(at(hour), at(0), MAX_USUAL);
        assert!(clock.notice(at(2 * hour), at(hour), TOLERANCE));
        let shown = clock.at(at(2 * hour)).saturating_duration_since(Instant::ZERO);
        assert!(shown <= MAX_USUAL, "{shown:?}");
    }
}
