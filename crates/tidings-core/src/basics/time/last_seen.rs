//! Tracks when a node was last alive, according to all reports.

use core::time::Duration;

use crate::basics::time::Instant;

/// The latest instant at which a node is known to have been alive.
///
/// Nodes share no clock, so they report ages: *silent for 3 s*. The receiver adds the message's longest possible
/// transit time, so the resulting instant is never later than the true one. Of several reports, the latest instant
/// wins. A stopped node's silence therefore grows equally on all nodes, and never restarts when a report is relayed or
/// first heard.
///
/// In nanoseconds of this node's clock. Signed, because the instant may precede the start of that clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LastSeen(i64);

impl LastSeen {
    /// Creates the value for a node that was alive at `instant`.
    pub(crate) fn at(instant: Instant) -> LastSeen {
        LastSeen(i64::try_from(instant.as_nanos()).unwrap_or(i64::MAX))
    }

    /// Creates the value from a report: the node had been silent for `silence` when the message was written, at
    /// `written` or later.
    pub(crate) fn reported(written: Instant, silence: Duration) -> LastSeen {
        let silence = i64::try_from(silence.as_nanos()).unwrap_or(i64::MAX);
        LastSeen(LastSeen::at(written).0.saturating_sub(silence))
    }

    pub(crate) fn plus(self, later: Duration) -> LastSeen {
        LastSeen(self.0.saturating_add(i64::try_from(later.as_nanos()).unwrap_or(i64::MAX)))
    }

    /// Converts to an [`Instant`], clamped to the start of the clock.
    pub(crate) fn instant(self) -> Instant {
        Instant::from_nanos(u64::try_from(self.0).unwrap_or(0))
    }

    /// Returns how long the node has been silent at `now`. This may overestimate, but never underestimates.
    pub(crate) fn silence(self, now: Instant) -> Duration {
        Duration::from_nanos(u64::try_from(LastSeen::at(now).0.saturating_sub(self.0)).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_grows_with_time_and_is_never_negative() {
        let seen = LastSeen::reported(Instant::from_secs(100), Duration::from_secs(30));
        assert_eq!(seen.silence(Instant::from_secs(107)), Duration::from_secs(37));
        assert_eq!(seen.silence(Instant::from_secs(10)), Duration::ZERO);
    }

    #[test]
    fn reported_silence_may_predate_local_startup() {
        let hour = Duration::from_secs(3_600);
        let seen = LastSeen::reported(Instant::from_secs(5), hour);
        assert_eq!(seen.silence(Instant::from_secs(5)), hour);
        assert!(seen < LastSeen::at(Instant::ZERO));
    }

    #[test]
    fn huge_reported_age_does_not_overflow() {
        let seen = LastSeen::reported(Instant::ZERO, Duration::MAX);
        assert!(seen.silence(Instant::FAR_FUTURE) > Duration::from_secs(1 << 33));
        assert_eq!(LastSeen::at(Instant::FAR_FUTURE).silence(Instant::ZERO), Duration::ZERO);
    }
}
