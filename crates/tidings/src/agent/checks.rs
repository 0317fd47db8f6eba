//! Checks: the agent publishes a key while a service answers, and the reason while it does not.

mod probe;

use std::time::Duration;

use tidings_http::internal::FAILING_PREFIX;
use tidings_tokio::{Batch, Cluster, WriteError};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tracing::{info, warn};

pub(crate) use self::probe::Probe;

/// One entry of the setting `checks`.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) probe: Probe,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// The number of failed probes in a row that withdraw the key.
    pub(crate) failures: usize,
}

impl Check {
    /// Returns whether this check sets and deletes `key`.
    pub(crate) fn writes(&self, key: &str) -> bool {
        key == self.key || key.strip_prefix(FAILING_PREFIX) == Some(&self.key)
    }

    fn failing_key(&self) -> String {
        format!("{FAILING_PREFIX}{}", self.key)
    }
}

/// A check with its current result.
pub(super) struct Monitor {
    check: Check,
    /// Why the check fails, or `None` while it passes.
    reason: Option<String>,
    failed_in_a_row: usize,
}

impl Monitor {
    /// Runs all checks once, at the same time. A service that has never passed gets no second chance.
    pub(super) async fn first_results(checks: &[Check]) -> Vec<Monitor> {
        JoinSet::from_iter(checks.iter().cloned().map(Monitor::first_result)).join_all().await
    }

    async fn first_result(check: Check) -> Monitor {
        let reason = check.probe.run(check.timeout).await.err();
        let monitor = Monitor { check, reason, failed_in_a_row: 0 };
        monitor.log();
        monitor
    }

    /// Returns the key-value that publishes the current result.
    pub(super) fn key_value(&self) -> (String, String) {
        match &self.reason {
            None => (self.check.key.clone(), self.check.value.clone()),
            Some(reason) => (self.check.failing_key(), reason.clone()),
        }
    }

    /// Repeats the check until the node stops.
    pub(super) async fn run(mut self, cluster: Cluster) {
        let mut ticks = interval_at(Instant::now() + self.check.interval, self.check.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let result = self.check.probe.run(self.check.timeout).await;
            self.note(result);
            // An unchanged result causes no gossip, and one that a limit kept out gets another try.
            match self.publish(&cluster) {
                Ok(()) => {}
                Err(WriteError::Stopped) => return,
                Err(error) => warn!(key = self.check.key, %error, "cannot publish the result of a check"),
            }
        }
    }

    fn note(&mut self, result: Result<(), String>) {
        self.failed_in_a_row = if result.is_ok() { 0 } else { self.failed_in_a_row.saturating_add(1) };
        let is_tolerated = self.reason.is_none() && self.failed_in_a_row < self.check.failures;
        let reason = result.err();
        if !is_tolerated && reason != self.reason {
            self.reason = reason;
            self.log();
        }
    }

    fn publish(&self, cluster: &Cluster) -> Result<(), WriteError> {
        let (key, value) = self.key_value();
        let outdated = if self.reason.is_none() { self.check.failing_key() } else { self.check.key.clone() };
        if let Err(error) = cluster.write(Batch::new().delete(&outdated).set(key, value)) {
            // Withdraw a failing service even if there is no room for the reason.
            cluster.delete(outdated)?;
            return Err(error);
        }
        Ok(())
    }

    fn log(&self) {
        match &self.reason {
            None => info!(key = self.check.key, "the check passes, and its key is published"),
            Some(reason) => warn!(key = self.check.key, reason, "the check fails, and its key is not published"),
        }
    }
}
