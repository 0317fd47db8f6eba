//! Finds the values of the shared map that a host with a clock far ahead has written.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::internal::shared_map::View;

/// How far a stamp may be ahead of the wall clock without a warning.
pub(super) const MAX_LEAD: Duration = Duration::from_secs(3_600);
/// A stamp that is even further ahead is no time, but a position that the user has passed to `set_stamped`.
const MAX_CLOCK_ERROR: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Follows the values whose stamps are ahead.
#[derive(Debug, Default)]
pub(super) struct FutureWrites {
    seen: Arc<View>,
    ahead: BTreeMap<Arc<str>, Write>,
}

#[derive(Debug)]
struct Write {
    stamp: Duration,
    /// When this node first saw it, by the wall clock.
    seen_at: Duration,
    /// A correct clock has written the key since, and only had to raise its stamp above the former one.
    is_inherited: bool,
}

impl FutureWrites {
    /// Returns a key whose value got its stamp from a clock that is ahead, and its lead when it arrived.
    pub(super) fn find(&mut self, view: &Arc<View>, unix_time: Duration) -> Option<(&str, Duration)> {
        let is_ahead = |stamp: Duration| (MAX_LEAD..MAX_CLOCK_ERROR).contains(&stamp.saturating_sub(unix_time));

        for change in view.changes_since(&self.seen, "", true) {
            let former = self.ahead.remove(&change.key);
            let Some(stamp) = change.stamp.map(Duration::from_millis).filter(|stamp| is_ahead(*stamp)) else {
                continue;
            };
            // The stamps of a wrong clock keep pace with the time, and inherited ones grow by one with each write.
            let is_inherited =
                former.is_some_and(|it| 2 * stamp.saturating_sub(it.stamp) < unix_time.saturating_sub(it.seen_at));
            self.ahead.insert(change.key, Write { stamp, seen_at: unix_time, is_inherited });
        }
        self.seen = Arc::clone(view);
        self.ahead.retain(|_, write| is_ahead(write.stamp));

        // Deletions have a warning of their own.
        let has_value = |key: &str| view.get(key).is_some_and(|entry| entry.value.is_some());
        let (key, write) = self.ahead.iter().find(|(key, write)| !write.is_inherited && has_value(key))?;
        Some((key, write.stamp.saturating_sub(write.seen_at)))
    }
}
