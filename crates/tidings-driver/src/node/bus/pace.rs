//! Decides which subscribers a transfer of key-values waits for.
//!
//! Waiting keeps a subscriber from losing events. It does not help one that has stopped reading or has lost some already.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use tidings_core::Instant;

/// A subscriber that reads none of its waiting events for this long counts as stopped.
const STOPPED_AFTER: Duration = Duration::from_secs(1);

/// How far one subscriber has read. Only the subscriber changes it.
#[derive(Debug)]
pub(super) struct Cursor {
    position: AtomicU64,
    is_lagging: AtomicBool,
}

impl Cursor {
    /// Returns the sequence number of the last event that was read or reported as lost.
    pub(super) fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    pub(super) fn advance_to(&self, sequence: u64) {
        self.position.store(sequence, Ordering::Relaxed);
    }

    /// Returns whether the subscriber has lost events, and has not caught up since.
    pub(super) fn is_lagging(&self) -> bool {
        self.is_lagging.load(Ordering::Relaxed)
    }

    pub(super) fn set_lagging(&self, is_lagging: bool) {
        self.is_lagging.store(is_lagging, Ordering::Relaxed);
    }
}

/// The progress of all subscribers.
#[derive(Debug, Default)]
pub(super) struct Pace {
    subscribers: Vec<Subscriber>,
    /// The sequence number of the last event that was sent to them.
    pub(super) published: u64,
}

#[derive(Debug)]
struct Subscriber {
    cursor: Weak<Cursor>,
    /// The cursor's position at `active_at`.
    position: u64,
    /// When the subscriber was last found to have read an event, or to have none waiting.
    active_at: Instant,
}

impl Pace {
    /// Adds a subscriber that reads the events after `position`, until it drops the cursor.
    pub(super) fn add(&mut self, now: Instant, position: u64) -> Arc<Cursor> {
        let cursor = Arc::new(Cursor { position: AtomicU64::new(position), is_lagging: AtomicBool::new(false) });
        self.subscribers.retain(|subscriber| subscriber.cursor.strong_count() > 0);
        self.subscribers.push(Subscriber { cursor: Arc::downgrade(&cursor), position, active_at: now });
        cursor
    }

    /// Returns the number of unread events of the slowest subscriber that is worth waiting for, if there is one. Call it
    /// before each input of the node.
    pub(super) fn longest_backlog(&mut self, now: Instant) -> Option<u64> {
        let mut longest = None;
        for subscriber in &mut self.subscribers {
            let Some(cursor) = subscriber.cursor.upgrade() else { continue };
            let position = cursor.position();
            let backlog = self.published.saturating_sub(position);
            if backlog == 0 || position != subscriber.position {
                subscriber.position = position;
                subscriber.active_at = now;
            }
            if !cursor.is_lagging() && now < subscriber.active_at + STOPPED_AFTER {
                longest = longest.max(Some(backlog));
            }
        }
        longest
    }
}
