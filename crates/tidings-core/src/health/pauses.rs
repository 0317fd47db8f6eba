//! Tracks the times in which this process did not run.
//!
//! While a process is paused, all members seem silent. So each long stall postpones the verdicts, and a very long one
//! also voids the failed probes. A process that never runs for long between two stalls may then conclude nothing, which
//! it has to notice too.

use core::time::Duration;

use crate::basics::time::{Instant, Moment};

use super::AfterPause;
use super::constants::LONG_PAUSE;

/// The recent stalls and pauses of this process.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Pauses {
    stalls: Option<Stalls>,
    /// A dial from before this time is no evidence.
    woke_at: Instant,
    /// No verdict comes before this time, on the clock that leaves out pauses.
    no_verdicts_until: Instant,
}

/// The latest series of long stalls, each of which began before a verdict was possible after the last.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Stalls {
    /// The end of the first stall. One stall makes no series, however long it is.
    since: Instant,
    /// The earliest time for a verdict after the last stall.
    until: Instant,
}

impl Pauses {
    /// Records a long stall from `began` to `now`, after which verdicts must `wait`.
    pub(super) fn note_stall(&mut self, began: Instant, now: Instant, wait: Duration) {
        let since = self.stalls.filter(|stalls| began < stalls.until).map_or(now, |stalls| stalls.since);
        self.stalls = Some(Stalls { since, until: now + wait });
    }

    /// Records the end of a pause that began at `stopped_at`, after which verdicts must `wait`.
    ///
    /// Protocol: `own-pause`.
    pub(super) fn note_pause(
        &mut self,
        at: Moment,
        stopped_at: Moment,
        has_extended_timeouts: bool,
        wait: Duration,
    ) -> AfterPause {
        let is_long = at.now > stopped_at.now + LONG_PAUSE;
        // Dials from before the pause may time out through no fault of the peer.
        if is_long || !has_extended_timeouts {
            self.woke_at = at.now;
        }
        // The wait after an earlier pause does not restart after a short one. Otherwise regular stalls would prevent
        // all verdicts.
        if is_long || self.no_verdicts_until <= stopped_at.active {
            self.no_verdicts_until = at.active + wait;
        }
        if is_long { AfterPause::DropEvidence } else { AfterPause::KeepEvidence }
    }

    pub(super) fn woke_at(&self) -> Instant {
        self.woke_at
    }

    pub(super) fn until_verdicts(&self, active: Instant) -> Duration {
        self.no_verdicts_until.saturating_duration_since(active)
    }

    /// Returns whether this process has stalled since `then`, or had only just resumed.
    pub(super) fn has_stalled_since(&self, then: Instant) -> bool {
        self.stalls.is_some_and(|stalls| then < stalls.until)
    }

    /// Returns for how long stalls have prevented all verdicts.
    pub(super) fn stalled_for(&self, now: Instant) -> Duration {
        let stalls = self.stalls.filter(|stalls| now < stalls.until);
        stalls.map_or(Duration::ZERO, |stalls| now.saturating_duration_since(stalls.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    #[test]
    fn stall_series_ends_after_enough_uninterrupted_running() {
        let (mut pauses, wait) = (Pauses::default(), Duration::from_millis(1_500));
        pauses.note_stall(secs(0), secs(100), wait);
        assert_eq!(pauses.stalled_for(secs(100)), Duration::ZERO);
        pauses.note_stall(secs(101), secs(120), wait);
        assert_eq!([120, 122].map(|now| pauses.stalled_for(secs(now)).as_secs()), [20, 0]);
        pauses.note_stall(secs(122), secs(140), wait);
        assert_eq!(pauses.stalled_for(secs(140)), Duration::ZERO);
    }
}
