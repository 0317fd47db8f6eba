//! Measures how many of this node's own exchanges fail. A node with a bad connection hears from others late, and
//! should not accuse them for it.
//!
//! This follows "Lifeguard: Local Health Awareness for More Accurate Failure Detection" (Dadgar et al., 2017), which
//! lengthens timeouts while a node's own probes fail.

use crate::exchange::Outcome;

/// The weight of the latest exchange in the moving average, which covers about eight: two or three rounds.
const WEIGHT: f64 = 1.0 / 8.0;

/// The share of this node's recent exchanges with live nodes that failed.
#[derive(Clone, Copy, Debug, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LocalHealth {
    failure_ratio: f64,
}

impl Default for LocalHealth {
    /// A node that has just started has reached nobody yet.
    fn default() -> LocalHealth {
        LocalHealth { failure_ratio: 1.0 }
    }
}

impl LocalHealth {
    /// Records the outcome of an exchange opened to a live node. A refused connection is ignored: the network carried
    /// it, and the peer's process is gone.
    pub(crate) fn exchange_over(&mut self, outcome: Outcome) {
        if let Some(has_failed) = outcome.shows_loss() {
            self.failure_ratio += (f64::from(u8::from(has_failed)) - self.failure_ratio) * WEIGHT;
        }
    }

    /// Returns the ratio, from 0 (no exchange failed) to 1 (all failed).
    pub(crate) fn failure_ratio(&self) -> f64 {
        self.failure_ratio
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_ratio_tracks_recent_exchange_outcomes() {
        let mut health = LocalHealth::default();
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
        let mut health = LocalHealth::default();
        (0..16).for_each(|_| health.exchange_over(Outcome::Done));
        let before = health;
        health.exchange_over(Outcome::Refused);
        assert_eq!(health, before);
    }
}
