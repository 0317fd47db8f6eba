//! Keeps the log from repeating itself: a neighbour that does not belong to the cluster comes back every second.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// What lasts is told again after this time.
const REMIND_AFTER: Duration = Duration::from_secs(600);
/// Past so many it begins anew.
const MOST: usize = 256;

/// The peers that the log has said were refused, and why.
#[derive(Default)]
pub(crate) struct LogLimiter(Mutex<BTreeMap<(String, String), Instant>>);

impl LogLimiter {
    /// Whether the log has not said this of `peer` for a while.
    pub(crate) fn is_news(&self, now: Instant, peer: String, reason: String) -> bool {
        let mut told = self.told();
        let refusal = (peer, reason);
        if told.get(&refusal).is_some_and(|at| now.saturating_duration_since(*at) < REMIND_AFTER) {
            return false;
        }
        if told.len() >= MOST {
            told.clear();
        }
        told.insert(refusal, now);
        true
    }

    /// Whether `peer` has not answered for at least `time`. The first call begins it.
    pub(crate) fn is_lasting(&self, now: Instant, peer: String, time: Duration) -> bool {
        let mut told = self.told();
        if told.len() >= MOST {
            told.clear();
        }
        let since = *told.entry((peer, String::new())).or_insert(now);
        now.saturating_duration_since(since) >= time
    }

    /// The right peer has answered there: a wrong one is news again.
    pub(crate) fn forget(&self, peer: &str) {
        self.told().retain(|(refused, _), _| refused != peer);
    }

    fn told(&self) -> MutexGuard<'_, BTreeMap<(String, String), Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "any instant will do to begin with")]
mod tests {
    use super::*;

    #[test]
    fn a_lasting_refusal_is_told_of_now_and_then() {
        let (log_limiter, start) = (LogLimiter::default(), Instant::now());
        let is_news = |seconds, peer: &str, reason: &str| {
            log_limiter.is_news(start + Duration::from_secs(seconds), peer.into(), reason.into())
        };
        let told = (0..3_600).filter(|second| is_news(*second, "a", "another cluster")).count();
        assert_eq!(told, 6, "once in ten minutes");
        assert!(is_news(3_600, "b", "another cluster") && is_news(3_600, "a", "no TLS"));
        log_limiter.forget("a");
        assert!(is_news(3_601, "a", "another cluster") && !is_news(3_601, "b", "another cluster"));
    }

    #[test]
    fn who_invents_reasons_takes_no_memory() {
        let (log_limiter, now) = (LogLimiter::default(), Instant::now());
        assert!((0..10 * MOST).all(|number| log_limiter.is_news(now, "a".into(), number.to_string())));
        assert!(log_limiter.told().len() <= MOST);
    }
}
