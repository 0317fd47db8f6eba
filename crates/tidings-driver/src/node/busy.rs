//! Logs when the node is CPU-starved, or was paused.

use std::time::{Duration, Instant};

use tracing::{info, warn};

use super::alarm::Alarm;

/// A timer that is this late shows a pause. CPU limits throttle for much shorter times.
const MIN_PAUSE: Duration = Duration::from_secs(2);
/// A pause makes the core count itself as CPU-starved for a while. Beyond this time, the pause does not explain that.
const AFTERMATH: Duration = Duration::from_secs(10);

/// Logs when the node becomes CPU-starved, and when that ends.
#[derive(Debug, Default)]
pub(crate) struct BusyLog {
    alarm: Alarm,
    /// When the next call is due.
    expected_at: Option<Instant>,
    resumed_at: Option<Instant>,
}

impl BusyLog {
    /// Logs a pause, or a change of `is_busy`. The next call is due at `deadline`; a much later one counts as a pause.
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

        match self.alarm.change(now, is_busy) {
            Some(true) => warn!("this node is CPU-starved; check its CPU limit, and its host"),
            Some(false) => info!("this node is no longer CPU-starved"),
            None => {}
        }
    }
}
