//! Logs when the node is CPU-starved, or was paused.

use std::time::{Duration, Instant};

use tracing::{info, warn};

/// The minimum time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// A timer that is this late shows a pause. CPU limits throttle for much shorter times.
const MIN_PAUSE: Duration = Duration::from_secs(2);
/// A pause makes the core count itself as CPU-starved for a while. Beyond this time, the pause does not explain that.
const AFTERMATH: Duration = Duration::from_secs(10);

/// Logs when the node becomes CPU-starved, and when that ends. A node that flaps logs two lines a minute at most.
#[derive(Debug, Default)]
pub(crate) struct BusyLog {
    warned_at: Option<Instant>,
    /// Whether the last logged line was the warning that the node is CPU-starved.
    is_warning: bool,
    /// When the next call is due.
    expected_at: Option<Instant>,
    resumed_at: Option<Instant>,
}

impl BusyLog {
    /// Must be called again by `deadline`.
    pub(crate) fn note(&mut self, now: Instant, is_busy: bool, deadline: Option<Instant>) {
        let late = self.expected_at.map_or(Duration::ZERO, |expected| now.saturating_duration_since(expected));
        self.expected_at = deadline.map(|deadline| deadline.max(now));
        if late >= MIN_PAUSE {
            warn!("this node was paused for {late:.1?}; check its CPU limit, swap and hypervisor");
            self.resumed_at = Some(now);
        }
        if is_busy && self.resumed_at.is_some_and(|at| now < at + AFTERMATH) {
            return;
        }

        match self.change(now, is_busy) {
            Some(true) => warn!("this node is CPU-starved; check its CPU limit, and its host"),
            Some(false) => info!("this node is no longer CPU-starved"),
            None => {}
        }
    }

    /// Returns the state to log, if any.
    fn change(&mut self, now: Instant, is_busy: bool) -> Option<bool> {
        if is_busy == self.is_warning || (is_busy && self.warned_at.is_some_and(|at| now < at + WARNING_INTERVAL)) {
            return None;
        }
        if is_busy {
            self.warned_at = Some(now);
        }
        self.is_warning = is_busy;
        Some(is_busy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_busy_state_warns_once_a_minute() {
        let (start, mut log) = (Instant::now(), BusyLog::default());
        let is_busy = |second: u64| second % 14 < 7;
        let lines: Vec<_> = (0..130)
            .filter_map(|second| Some((second, log.change(start + Duration::from_secs(second), is_busy(second))?)))
            .collect();
        assert_eq!(lines, [(0, true), (7, false), (60, true), (63, false), (126, true)]);
    }
}
