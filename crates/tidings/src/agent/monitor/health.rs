//! Decides from the outcomes of its probes whether a check passes. Reads no clock and does no I/O.

use std::time::Duration;

use tokio::time::Instant;

use crate::agent::checks::Check;

/// How long a key stays published while no probe can be made. The service may have died meanwhile.
const MAX_UNPROBED: Duration = Duration::from_mins(5);
const FIRST_RETRY: Duration = Duration::from_millis(100);
const MAX_UNPROBED_RETRY: Duration = Duration::from_secs(1);

/// What came of one probe. Reasons are published, so they quote neither the request nor the answer.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// With the value to publish.
    Passed(String),
    Failed(String),
    /// The agent could not ask the service.
    NotMade(String),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Status {
    #[default]
    Unknown,
    /// With the value.
    Passing(String),
    /// With the reason.
    Failing(String),
}

#[derive(Debug, Default)]
pub(super) struct Health {
    status: Status,
    has_passed: bool,
    failed_in_a_row: usize,
    passed_in_a_row: usize,
    /// Whether `failures` probes in a row have failed, and `successes` have not passed since.
    is_down: bool,
    unprobed_since: Option<Instant>,
}

impl Health {
    /// A key that is already `published` stays until the first result.
    pub(super) fn new(published: Option<String>) -> Health {
        Health { status: published.map_or(Status::Unknown, Status::Passing), ..Health::default() }
    }

    pub(super) fn status(&self) -> &Status {
        &self.status
    }

    pub(super) fn is_down(&self) -> bool {
        self.is_down
    }

    /// Returns whether the agent's start need not wait any longer. One failure may be a fluke.
    pub(super) fn is_settled(&self) -> bool {
        self.has_passed || self.failed_in_a_row > 1
    }

    pub(super) fn record(&mut self, check: &Check, outcome: Outcome, now: Instant) {
        let unprobed_since = self.unprobed_since.take().unwrap_or(now);
        match outcome {
            Outcome::Passed(value) => {
                self.has_passed = true;
                self.failed_in_a_row = 0;
                self.passed_in_a_row = self.passed_in_a_row.saturating_add(1);
                self.is_down &= self.passed_in_a_row < check.successes;
                if !self.is_down {
                    self.status = Status::Passing(value);
                }
            }
            Outcome::Failed(reason) => {
                self.passed_in_a_row = 0;
                self.failed_in_a_row = self.failed_in_a_row.saturating_add(1);
                self.is_down |= self.failed_in_a_row >= check.failures;
                if self.is_down || !self.has_passed {
                    self.status = Status::Failing(reason);
                }
            }
            Outcome::NotMade(reason) => {
                self.unprobed_since = Some(unprobed_since);
                if self.status == Status::Unknown || now - unprobed_since >= MAX_UNPROBED {
                    self.status = Status::Failing(format!("not probed: {reason}"));
                }
            }
        }
    }

    /// Returns how soon to probe again, if that should not wait for the interval. The pauses double.
    pub(super) fn retry_after(&self, now: Instant) -> Option<Duration> {
        match self.unprobed_since {
            Some(since) => Some((now - since).clamp(FIRST_RETRY, MAX_UNPROBED_RETRY)),
            None if self.has_passed => None,
            None => FIRST_RETRY.checked_mul(2_u32.checked_pow(self.failed_in_a_row.checked_sub(1)?.try_into().ok()?)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::config::Loaded;

    /// Plays one outcome a minute (`+` passed, `-` failed, `?` not made), and shows when the key is published.
    fn play(published: Option<&str>, outcomes: &str) -> String {
        let mut loaded = Loaded::default();
        loaded.read_text("test".as_ref(), "checks.k = { value = 'v', tcp = 'h:1', successes = 3 }").unwrap();
        let mut health = Health::new(published.map(str::to_owned));
        let mut now = Instant::now();

        let step = |sign| {
            let outcome = match sign {
                '+' => Outcome::Passed,
                '-' => Outcome::Failed,
                _ => Outcome::NotMade,
            };
            now += Duration::from_mins(1);
            health.record(&loaded.settings.checks[0], outcome(String::new()), now);
            if matches!(health.status(), Status::Passing(_)) { '#' } else { '.' }
        };
        outcomes.chars().map(step).collect()
    }

    #[test]
    fn probes_that_were_not_made_keep_the_key_for_five_minutes() {
        assert_eq!(play(None, "+??????+"), "######.#");
        assert_eq!(play(None, "+????+????"), "##########");
        assert_eq!(play(None, "+-?-?"), "###..");
        assert_eq!(play(None, "??+"), "..#");
    }

    #[test]
    fn one_failure_at_the_start_needs_no_successes_in_a_row() {
        assert_eq!(play(None, "-+"), ".#");
        assert_eq!(play(None, "--+++"), "....#");
    }

    #[test]
    fn inherited_key_stays_until_the_first_result() {
        assert_eq!(play(Some("v"), "?-+"), "#.#");
    }
}
