//! The core's notion of time: an integer that the caller provides.

mod last_seen;
mod timers;

use core::fmt;
use core::ops::{Add, AddAssign, Sub};
use core::time::Duration;

pub(crate) use last_seen::LastSeen;
pub(crate) use timers::Timers;

/// A point in time, in nanoseconds since an origin that the caller chooses.
///
/// The core reads no clock: a driver counts from its start, and a simulator from zero. All arithmetic saturates, so
/// it never panics.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(u64);

/// The time of an input on two clocks: `now` is the node's time, and `active` leaves out the pauses of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) now: Instant,
    pub(crate) active: Instant,
}

impl Instant {
    /// The caller's origin.
    pub const ZERO: Instant = Instant(0);
    /// Later than any real instant: 584 years after the origin.
    pub const FAR_FUTURE: Instant = Instant(u64::MAX);

    /// The instant `nanos` nanoseconds after the origin.
    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Instant {
        Instant(nanos)
    }

    /// The instant `millis` milliseconds after the origin.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Instant {
        Instant(millis.saturating_mul(1_000_000))
    }

    /// The instant `secs` seconds after the origin.
    #[must_use]
    pub const fn from_secs(secs: u64) -> Instant {
        Instant(secs.saturating_mul(1_000_000_000))
    }

    /// Nanoseconds since the origin.
    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns the whole milliseconds since the origin.
    pub(crate) const fn as_millis(self) -> u64 {
        self.as_nanos() / 1_000_000
    }

    /// The time from `earlier` to `self`, or zero if `earlier` is later.
    #[must_use]
    pub const fn saturating_duration_since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// A duration's nanoseconds, capped at what an [`Instant`] can hold.
fn nanos_of(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Converts an age to milliseconds for the wire. Rounds up, so that no age is understated.
pub(crate) fn millis(age: Duration) -> u64 {
    age.as_secs().saturating_mul(1_000).saturating_add(age.subsec_nanos().div_ceil(1_000_000).into())
}

/// Reads a duration of a node's state, and limits it to the longest time between two instants. The code adds and
/// multiplies such durations without checks.
#[cfg(feature = "record")]
pub(crate) fn span<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    serde::Deserialize::deserialize(deserializer).map(|duration| Duration::from_nanos(nanos_of(duration)))
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, rhs: Duration) -> Instant {
        Instant(self.0.saturating_add(nanos_of(rhs)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;

    fn sub(self, rhs: Duration) -> Instant {
        Instant(self.0.saturating_sub(nanos_of(rhs)))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000)
    }
}

/// In seconds since the origin, where a person reads it.
#[cfg(feature = "serde")]
impl serde::Serialize for Instant {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            crate::basics::readable::seconds::serialize(&Duration::from_nanos(self.0), serializer)
        } else {
            self.0.serialize(serializer)
        }
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Instant {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Instant, D::Error> {
        if deserializer.is_human_readable() {
            crate::basics::readable::seconds::deserialize(deserializer).map(|since| Instant::ZERO + since)
        } else {
            u64::deserialize(deserializer).map(Instant)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic_saturates_at_both_ends() {
        assert_eq!(Instant::FAR_FUTURE + Duration::MAX, Instant::FAR_FUTURE);
        assert_eq!(Instant::from_secs(1) - Duration::MAX, Instant::ZERO);
        assert_eq!(Instant::from_secs(u64::MAX), Instant::FAR_FUTURE);
    }

    #[test]
    fn a_later_origin_gives_no_negative_duration() {
        let (early, late) = (Instant::from_secs(1), Instant::from_millis(1_500));
        assert_eq!(late.saturating_duration_since(early), Duration::from_millis(500));
        assert_eq!(early.saturating_duration_since(late), Duration::ZERO);
    }

    #[test]
    fn debug_reads_as_seconds() {
        assert_eq!(alloc::format!("{:?}", Instant::from_millis(1_500)), "1.500000000s");
    }
}
