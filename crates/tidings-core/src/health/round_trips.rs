//! Measures how long exchanges take, which determines their timeouts.
//!
//! Each carrier is measured apart, because handshakes and TCP's retransmissions say nothing about the time that a
//! datagram needs.

use core::time::Duration;

use crate::pacer::Carrier;

use super::constants::{MAX_TIMEOUT, ROUND_TRIPS_TO_CONNECT};

/// How long answers take on each carrier.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RoundTrips {
    pub(super) in_datagrams: Estimate,
    pub(super) over_connections: Estimate,
    pub(super) over_reused: Estimate,
    /// Whether a reused connection has brought an answer since the last datagram did.
    has_reused_last: bool,
}

impl RoundTrips {
    pub(super) fn note(&mut self, carrier: Carrier, round_trip: Duration) {
        match carrier {
            Carrier::Datagrams => self.in_datagrams.took(round_trip),
            Carrier::Connection => return self.over_connections.took(round_trip),
            Carrier::Reused => self.over_reused.took(round_trip),
        }
        self.has_reused_last = carrier == Carrier::Reused;
    }

    /// Lowers the timeout for new connections towards what the round trips of datagrams or reused connections suggest,
    /// whichever answered last, but not below `min`. A quiet node opens few connections, so the slow handshakes after a
    /// partition would otherwise delay its verdicts for minutes.
    ///
    /// Protocol: `adaptive-timeout`.
    pub(super) fn fade_connections(&mut self, min: Duration) {
        let usual = if self.has_reused_last { self.over_reused } else { self.in_datagrams };
        if usual.is_measured() {
            self.over_connections.fade(min.max(usual.timeout(Duration::ZERO) * ROUND_TRIPS_TO_CONNECT));
        }
    }
}

/// The smoothed mean and deviation of exchange durations, computed as TCP does for its retransmission timeout.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Estimate {
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    mean: Duration,
    #[cfg_attr(feature = "record", serde(deserialize_with = "crate::basics::time::span"))]
    deviation: Duration,
}

impl Estimate {
    /// Records that an exchange was answered after `time`.
    fn took(&mut self, time: Duration) {
        if !self.is_measured() {
            self.mean = time;
            self.deviation = time / 2;
            return;
        }
        let off = self.mean.abs_diff(time);
        self.deviation = self.deviation * 3 / 4 + off / 4;
        self.mean = self.mean * 7 / 8 + time / 8;
    }

    /// Lets old measurements count less, by half in about eleven calls, while the timeout exceeds `floor`.
    fn fade(&mut self, floor: Duration) {
        if self.timeout(Duration::ZERO) > floor {
            self.mean -= self.mean / 16;
            self.deviation -= self.deviation / 16;
        }
    }

    /// Returns whether any exchange has been answered.
    pub(super) fn is_measured(&self) -> bool {
        !self.mean.is_zero()
    }

    /// Returns the timeout for an exchange, which is at least `min`.
    pub(super) fn timeout(&self, min: Duration) -> Duration {
        (self.mean + self.deviation * 4).clamp(min, MAX_TIMEOUT.max(min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: Duration = Duration::from_millis(500);

    #[test]
    fn timeout_follows_round_trip_time_within_bounds() {
        let mut estimate = Estimate::default();
        assert_eq!(estimate.timeout(LEAST), LEAST);
        (0..50).for_each(|_| estimate.took(Duration::from_millis(40)));
        assert_eq!(estimate.timeout(LEAST), LEAST);
        (0..50).for_each(|number| estimate.took(Duration::from_millis(850 + number % 5 * 30)));
        let timeout = estimate.timeout(LEAST);
        assert!((Duration::from_millis(970)..Duration::from_millis(1_400)).contains(&timeout), "{timeout:?}");
        (0..50).for_each(|_| estimate.took(Duration::from_secs(3_600)));
        assert_eq!(estimate.timeout(LEAST), MAX_TIMEOUT);
    }
}
