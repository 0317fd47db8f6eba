//! Converts between the core's instants and the system's monotonic clock.

use std::time::{Duration, Instant};

use crate::runtime::deadline::MAX_TIMEOUT;

/// Maps the runtime's monotonic clock to the core's [`Instant`](tidings_core::Instant): nanoseconds since the node started.
///
/// The runtime's clock may stop while the machine is suspended. The core's clock includes that time, so that the node's
/// knowledge ages correctly. The core treats the jump as a long local pause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: Instant,
    suspended_at_start: Duration,
    read: fn() -> Instant,
    suspended: fn() -> Duration,
}

impl Clock {
    /// Starts the clock. `read` and `suspended` are the [`Runtime`](crate::Runtime)'s `now` and `suspended`.
    pub(crate) fn start(read: fn() -> Instant, suspended: fn() -> Duration) -> Clock {
        Clock { start: read(), suspended_at_start: suspended(), read, suspended }
    }

    pub(crate) fn now(&self) -> tidings_core::Instant {
        let suspended = (self.suspended)().saturating_sub(self.suspended_at_start);
        tidings_core::Instant::ZERO + self.system_now().saturating_duration_since(self.start) + suspended
    }

    /// The current reading of the runtime's clock.
    pub(crate) fn system_now(&self) -> Instant {
        (self.read)()
    }

    /// Returns the runtime's instant that lies `timeout` in the future.
    pub(crate) fn after(&self, timeout: Duration) -> Instant {
        self.system_now() + timeout.min(MAX_TIMEOUT)
    }

    /// Converts the core's instant `at` to the runtime's clock, at most one day ahead.
    pub(crate) fn system(&self, at: tidings_core::Instant) -> Instant {
        const A_DAY: Duration = Duration::from_secs(86_400);
        let from_now = at.saturating_duration_since(self.now()).min(A_DAY);
        self.system_now() + from_now
    }
}

/// Returns the total time that this machine has been suspended since boot, which [`Instant`] excludes.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn suspended() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    // Read the clocks in this order, so that a delay between the reads never looks like a suspension.
    let with = clock_gettime(ClockId::Boottime);
    let without = clock_gettime(ClockId::Monotonic);
    Duration::try_from(with - without).unwrap_or_default()
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) fn suspended() -> Duration {
    Duration::ZERO
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn node_clock_advances_during_system_suspend() {
        thread_local!(static SUSPENDED: Cell<Duration> = const { Cell::new(Duration::from_secs(5_000)) });
        let clock = Clock::start(Instant::now, || SUSPENDED.get());
        let before = clock.now();
        assert!(
            before < tidings_core::Instant::from_secs(60),
            "{before:?}: a suspension before the node's start must not count"
        );
        SUSPENDED.set(Duration::from_secs(12_200));
        let passed = clock.now().saturating_duration_since(before);
        assert!((7_200..7_260).contains(&passed.as_secs()), "{passed:?}");
        let left = clock.system(clock.now() + Duration::from_secs(5)).saturating_duration_since(Instant::now());
        assert!(left <= Duration::from_secs(5), "{left:?}: a suspension must not shift the runtime's timers");
    }

    #[test]
    fn node_instant_converts_to_the_matching_system_instant() {
        let clock = Clock::start(Instant::now, suspended);
        let soon = clock.now() + Duration::from_secs(5);
        let left = clock.system(soon).saturating_duration_since(Instant::now());
        assert!(left <= Duration::from_secs(5) && left > Duration::from_secs(2), "{left:?}");
    }

    #[test]
    fn distant_deadline_is_capped_at_one_day() {
        let clock = Clock::start(Instant::now, suspended);
        let left = clock.system(tidings_core::Instant::FAR_FUTURE).saturating_duration_since(Instant::now());
        assert!(left > Duration::from_secs(86_000), "{left:?}");
    }
}
