//! Limits how often a condition that comes and goes is logged.

use std::time::{Duration, Instant};

/// The minimum time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// What the log last said about a condition. One that flaps gets two lines a minute at most.
#[derive(Debug, Default)]
pub(crate) struct Alarm {
    warned_at: Option<Instant>,
    /// Whether the last logged line was the warning.
    is_warning: bool,
}

impl Alarm {
    /// Returns whether to log that the condition holds, or that it has ended. `None` if there is nothing to log.
    pub(crate) fn change(&mut self, now: Instant, holds: bool) -> Option<bool> {
        if holds == self.is_warning || (holds && self.warned_at.is_some_and(|at| now < at + WARNING_INTERVAL)) {
            return None;
        }
        if holds {
            self.warned_at = Some(now);
        }
        self.is_warning = holds;
        Some(holds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flapping_condition_warns_once_a_minute() {
        let (start, mut alarm) = (Instant::now(), Alarm::default());
        let holds = |second: u64| second % 14 < 7;
        let lines: Vec<_> = (0..130)
            .filter_map(|second| Some((second, alarm.change(start + Duration::from_secs(second), holds(second))?)))
            .collect();
        assert_eq!(lines, [(0, true), (7, false), (60, true), (63, false), (126, true)]);
    }
}
