//! Limits frequent log lines: counts them instead of writing each one.

use std::collections::HashMap;
use std::fmt::{self, Debug, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber, error, info, warn};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Burst size: the number of lines that one call site may log at once.
const AT_ONCE: u32 = 20;
/// After a burst, a call site may log one line per this interval.
const PACE: Duration = Duration::from_secs(1);
/// Maximum characters of the sample message in a summary of suppressed lines.
const LONGEST_EXAMPLE: usize = 60;

/// Rate-limits log lines per call site. Debug and trace lines are exempt. Clones share their counters.
#[derive(Clone, Default)]
pub(super) struct Limit(Arc<Mutex<HashMap<Identifier, Kind>>>);

struct Kind {
    /// The time at which this call site regains its full burst allowance.
    rested: Instant,
    held_back: u64,
    level: Level,
    /// The start of the last message that was logged.
    example: String,
}

impl Kind {
    /// Returns whether the rate limit allows another line, and counts the line as suppressed if not.
    fn may_pass(&mut self, now: Instant) -> bool {
        let rested = self.rested.max(now) + PACE;
        let may_pass = rested <= now + PACE * AT_ONCE;
        if may_pass {
            self.rested = rested;
        } else {
            self.held_back += 1;
        }
        may_pass
    }
}

impl Limit {
    /// Logs how many lines of each call site were suppressed since the last summary.
    pub(super) fn sum_up(&self) {
        let held_back = |kind: &mut Kind| {
            let more = std::mem::take(&mut kind.held_back);
            (more > 0).then(|| (kind.level, more, kind.example.clone()))
        };
        // Release the lock before logging, because the summaries pass through this layer too.
        let sums: Vec<_> = self.lock().values_mut().filter_map(held_back).collect();
        for (level, more, example) in sums {
            match level {
                Level::ERROR => error!("and {more} more like: {example}"),
                Level::WARN => warn!("and {more} more like: {example}"),
                _ => info!("and {more} more like: {example}"),
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Identifier, Kind>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: Subscriber> Layer<S> for Limit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if *metadata.level() > Level::INFO || metadata.target() == module_path!() {
            return true;
        }
        let now = Instant::now();
        let mut kinds = self.lock();
        let kind = kinds.entry(metadata.callsite()).or_insert_with(|| Kind {
            rested: now,
            held_back: 0,
            level: *metadata.level(),
            example: String::new(),
        });
        let may_pass = kind.may_pass(now);
        if may_pass {
            kind.example.clear();
            event.record(&mut Message(&mut kind.example));
        }
        may_pass
    }
}

/// A field visitor that copies the start of an event's message.
struct Message<'a>(&'a mut String);

impl Visit for Message<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            // An error only means that the message was truncated.
            let _ = write!(self, "{value:?}");
        }
    }
}

impl Write for Message<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let room = LONGEST_EXAMPLE.saturating_sub(self.0.chars().count());
        self.0.extend(text.chars().take(room));
        if text.chars().count() <= room {
            return Ok(());
        }
        self.0.push('…');
        Err(fmt::Error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_limiter_allows_a_burst_then_a_steady_rate() {
        let start = Instant::now();
        let mut kind = Kind { rested: start, held_back: 0, level: Level::WARN, example: String::new() };
        let mut passed = |at: Duration| (0..100).filter(|_| kind.may_pass(start + at)).count();
        assert_eq!(passed(Duration::ZERO), 20);
        assert_eq!(passed(PACE / 2), 0);
        assert_eq!(passed(PACE * 3), 3);
        assert_eq!(passed(PACE * 1_000), 20);
        assert_eq!(kind.held_back, 400 - 43);
    }

    #[test]
    fn long_example_in_a_log_summary_is_truncated() {
        let mut text = String::new();
        let _ = write!(Message(&mut text), "{} {}", "é".repeat(50), "x".repeat(50));
        assert_eq!(text, format!("{} {}…", "é".repeat(50), "x".repeat(9)));
    }
}
