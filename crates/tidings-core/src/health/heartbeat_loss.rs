//! Measures how many of this node's exchanges fail in aiocluster's dialect.
//!
//! That dialect has no probes, and judges members by the gaps between their heartbeats. A node with a bad connection
//! hears those late, and should not declare the members dead for it.

use crate::exchange::Outcome;

use super::constants::HEARTBEAT_LOSS_WEIGHT;

/// The share of this node's recent exchanges with live nodes that failed.
#[derive(Clone, Copy, Debug, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct HeartbeatLoss {
    failure_ratio: f64,
}

impl Default for HeartbeatLoss {
    /// A node that has just started has reached nobody yet.
    fn default() -> HeartbeatLoss {
        HeartbeatLoss { failure_ratio: 1.0 }
    }
}

impl HeartbeatLoss {
    /// Records the outcome of an exchange opened to a live node. A refused connection is ignored: the network carried
    /// it, and the peer's process is gone.
    pub(super) fn exchange_over(&mut self, outcome: Outcome) {
        if let Some(has_failed) = outcome.shows_loss() {
            self.failure_ratio += (f64::from(u8::from(has_failed)) - self.failure_ratio) * HEARTBEAT_LOSS_WEIGHT;
        }
    }

    /// Returns the ratio, from 0 (no exchange failed) to 1 (all failed).
    pub(super) fn failure_ratio(&self) -> f64 {
        self.failure_ratio
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_ratio_tracks_recent_exchange_outcomes() {
        let mut health = HeartbeatLoss::default();
        assert_eq!(health.failure_ratio(), 1.0);
        (0..30).for_each(|_| health.exchange_over(Outcome::Done));
        assert!((0.0..0.05).contains(&health.failure_ratio()), "{health:?}");
        (0..30).for_each(|_| health.exchange_over(Outcome::TimedOut));
        assert!((0.95..1.0).contains(&health.failure_ratio()), "{health:?}");
        (0..1_000).for_each(|_| health.exchange_over(Outcome::Failed));
        assert!(health.failure_ratio() <= 1.0, "{health:?}");
    }

    #[test]
    fn refused_connection_leaves_local_health_unchanged() {
        let mut health = HeartbeatLoss::default();
        (0..16).for_each(|_| health.exchange_over(Outcome::Done));
        let before = health;
        health.exchange_over(Outcome::Refused);
        assert_eq!(health, before);
    }
}
