//! Converts between the caller's clock, which may step back, and the node's time.
//!
//! Both are the same until the first step. A node that waited for the clock to catch up would run no timers, and would
//! keep telling its peers that it has just heard from members that are long gone.

use core::time::Duration;

use crate::basics::time::Instant;

/// The clock has stepped back once its readings have stayed behind while advancing for this long.
const PATIENCE: Duration = Duration::from_secs(2);

/// The most that one reading counts towards [`PATIENCE`], so that two unrelated stale inputs make no step.
const MAX_ADVANCE: Duration = Duration::from_secs(1);

/// A longer leap forward first undoes the steps back. Otherwise, a call that passes Unix time now and then would use up
/// the range of an [`Instant`].
const MAX_LEAP: Duration = Duration::from_secs(24 * 60 * 60);

const CENTURY: Duration = MAX_LEAP.saturating_mul(36_525);

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct CallerClock {
    /// What the caller passed last.
    reading: Instant,
    /// How far the node's time is ahead of the caller's clock.
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    offset: Duration,
    /// The highest reading, in the node's time. An endpoint also observes readings that are no inputs of its node.
    latest: Instant,
    behind: Option<Behind>,
    unreported_step: Option<Duration>,
}

/// A series of readings that do not decrease, and are all before the highest one.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Behind {
    first_reading: Instant,
    advanced: Duration,
    /// Whether the caller's timer has passed one of them.
    has_timer: bool,
}

impl CallerClock {
    pub(super) fn new(reading: Instant) -> CallerClock {
        CallerClock { reading, offset: Duration::ZERO, latest: reading, behind: None, unreported_step: None }
    }

    /// Notes a reading, and returns it in the node's time. A stale reading stays stale, and repeating one changes nothing.
    pub(crate) fn observe(&mut self, mut reading: Instant) -> Instant {
        // An overflow yields the end of time, from which the node could not count on.
        if reading == Instant::FAR_FUTURE && self.latest < Instant::ZERO + CENTURY * 2 {
            reading = Instant::ZERO + CENTURY;
        }

        let leap = self.node_time(reading).saturating_duration_since(self.latest);
        if leap > MAX_LEAP {
            self.offset = self.offset.saturating_sub(leap);
        }
        if self.node_time(reading) < self.latest {
            self.note_behind(reading);
        }

        let time = self.node_time(reading);
        if time >= self.latest {
            self.latest = time;
            self.behind = None;
        }
        self.reading = reading;
        time
    }

    /// Like [`CallerClock::observe`], for a reading of the caller's timer.
    pub(crate) fn observe_timer(&mut self, reading: Instant) -> Instant {
        let time = self.observe(reading);
        if let Some(behind) = &mut self.behind {
            behind.has_timer = true;
        }
        time
    }

    fn note_behind(&mut self, reading: Instant) {
        let Some(behind) = self.behind.as_mut().filter(|_| reading >= self.reading) else {
            self.behind = Some(Behind { first_reading: reading, advanced: Duration::ZERO, has_timer: false });
            return;
        };

        let advance = reading.saturating_duration_since(self.reading).min(MAX_ADVANCE);
        behind.advanced = behind.advanced.saturating_add(advance);
        if behind.advanced >= PATIENCE {
            // The time since the first reading has really passed. The node takes it for a stall, since no timer ran.
            let offset = self.latest.saturating_duration_since(behind.first_reading);
            self.unreported_step = Some(offset.saturating_sub(self.offset));
            self.offset = offset;
        }
    }

    pub(crate) fn latest(&self) -> Instant {
        self.latest
    }

    pub(crate) fn node_time(&self, reading: Instant) -> Instant {
        reading + self.offset
    }

    pub(crate) fn caller_time(&self, time: Instant) -> Instant {
        if time == Instant::FAR_FUTURE { time } else { time - self.offset }
    }

    /// Returns when the caller's timer should run for a deadline in the node's time. That is soon if the clock seems to
    /// have stepped back, since only further readings can confirm it.
    pub(crate) fn timer_for(&self, deadline: Instant) -> Instant {
        let deadline = self.caller_time(deadline);
        let is_in_doubt = self.behind.is_some_and(|behind| behind.has_timer || !behind.advanced.is_zero());
        if is_in_doubt { deadline.min(self.reading + MAX_ADVANCE) } else { deadline }
    }

    /// Returns the size of the last step back, once.
    pub(crate) fn take_step(&mut self) -> Option<Duration> {
        self.unreported_step.take()
    }
}
