//! Limits repeated warnings about the same peer. A misconfigured peer may retry every second.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use litemap::LiteMap;

/// The time after which a warning about a lasting problem is repeated.
const REMIND_AFTER: Duration = Duration::from_secs(600);
/// The maximum number of entries. A full table is cleared.
const MAX_ENTRIES: usize = 256;

/// When each pair of peer and reason was last logged. An entry with an empty reason holds the start of a peer's
/// failures.
#[derive(Default)]
pub(crate) struct LogLimiter(Mutex<LiteMap<(String, String), Instant>>);

impl LogLimiter {
    /// Returns whether to log `reason` for `peer`, which is the case at most once per [`REMIND_AFTER`].
    pub(crate) fn should_log(&self, now: Instant, peer: String, reason: String) -> bool {
        let mut logged = self.logged();
        let refusal = (peer, reason);
        if logged.get(&refusal).is_some_and(|at| now.saturating_duration_since(*at) < REMIND_AFTER) {
            return false;
        }
        if logged.len() >= MAX_ENTRIES {
            logged.clear();
        }
        logged.insert(refusal, now);
        true
    }

    /// Returns whether `peer` has been failing for `time`. The first call starts the timer.
    pub(crate) fn has_failed_for(&self, now: Instant, peer: String, time: Duration) -> bool {
        let mut logged = self.logged();
        if logged.len() >= MAX_ENTRIES {
            logged.clear();
        }
        let since = *logged.entry((peer, String::new())).or_insert(now);
        now.saturating_duration_since(since) >= time
    }

    /// Clears the entries of `peer` after a successful exchange, so that its next failure is logged again.
    pub(crate) fn forget(&self, peer: &str) {
        self.logged().retain(|(refused, _), _| refused != peer);
    }

    fn logged(&self) -> MutexGuard<'_, LiteMap<(String, String), Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "the tests need an arbitrary start time")]
mod tests {
    use super::*;

    #[test]
    fn repeated_refusal_is_logged_periodically() {
        let (log_limiter, start) = (LogLimiter::default(), Instant::now());
        let should_log = |seconds, peer: &str, reason: &str| {
            log_limiter.should_log(start + Duration::from_secs(seconds), peer.into(), reason.into())
        };
        let logged = (0..3_600).filter(|second| should_log(*second, "a", "another cluster")).count();
        assert_eq!(logged, 6, "once in ten minutes");
        assert!(should_log(3_600, "b", "another cluster") && should_log(3_600, "a", "no TLS"));
        log_limiter.forget("a");
        assert!(should_log(3_601, "a", "another cluster") && !should_log(3_601, "b", "another cluster"));
    }

    #[test]
    fn log_limiter_memory_is_bounded_for_distinct_reasons() {
        let (log_limiter, now) = (LogLimiter::default(), Instant::now());
        assert!((0..10 * MAX_ENTRIES).all(|number| log_limiter.should_log(now, "a".into(), number.to_string())));
        assert!(log_limiter.logged().len() <= MAX_ENTRIES);
    }
}
