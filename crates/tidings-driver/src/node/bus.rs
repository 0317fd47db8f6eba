//! The queue of events that all subscribers share.

pub(crate) mod feed;
mod pace;
pub(crate) mod subscription;

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use async_broadcast::{InactiveReceiver, Sender};
use tidings_core::{Event, EventKind, EventRoom, Instant};

use crate::node::bus::feed::Feed;
use crate::node::bus::pace::Pace;
use crate::node::stale::Observers;
use crate::stats::{Counter, EventStats};

/// Delivers each event to every subscriber and counts it. It never waits for a subscriber.
pub(crate) struct EventBus {
    sender: Sender<Arc<Event>>,
    /// Keeps the channel open while nobody subscribes.
    _inactive: InactiveReceiver<Arc<Event>>,
    /// Notified after each event, and when the bus is closed.
    pub(crate) changes: event_listener::Event,
    pub(crate) observers: Observers,
    feed: OnceLock<Weak<Feed>>,
    counters: EventCounters,
    backlog: Mutex<Backlog>,
}

/// The buffered events that the slowest subscriber has not read.
#[derive(Default)]
struct Backlog {
    /// For each event, oldest first, the value of `total_bytes` before it.
    offsets: VecDeque<usize>,
    /// The size of all events so far. It wraps.
    total_bytes: usize,
    max_bytes: usize,
    pace: Pace,
}

impl Backlog {
    /// Records a new event; the channel now holds `len` events. Returns how many of them fit the byte limit, which is at
    /// least one.
    fn add(&mut self, event: &Event, len: usize) -> usize {
        self.pace.published = event.sequence;
        self.offsets.push_back(self.total_bytes);
        self.total_bytes = self.total_bytes.wrapping_add(event.bytes());
        while self.offsets.len() > len || (self.bytes_of_last(len) > self.max_bytes && self.offsets.len() > 1) {
            self.offsets.pop_front();
        }
        self.offsets.len()
    }

    /// Returns the size of the latest `count` events, or of all if there are fewer.
    fn bytes_of_last(&self, count: usize) -> usize {
        let first = self.offsets.get(self.offsets.len().saturating_sub(count));
        first.map_or(0, |offset| self.total_bytes.wrapping_sub(*offset))
    }
}

#[derive(Default)]
struct EventCounters {
    published: Counter,
    lost: Counter,
    joined: Counter,
    left: Counter,
    suspected: Counter,
    recovered: Counter,
    died: Counter,
    forgotten: Counter,
    restarted: Counter,
    names_refused: Counter,
    conflicts: Counter,
    other_cluster: Counter,
    keys_changed: Counter,
}

impl EventBus {
    /// Creates a bus that buffers up to `capacity` events (at least one) and `max_bytes` for slow subscribers.
    pub(crate) fn new(capacity: usize, max_bytes: usize) -> EventBus {
        let (mut sender, receiver) = async_broadcast::broadcast(capacity.max(1));
        sender.set_overflow(true);
        EventBus {
            sender,
            _inactive: receiver.deactivate(),
            changes: event_listener::Event::new(),
            observers: Observers::default(),
            feed: OnceLock::new(),
            counters: EventCounters::default(),
            backlog: Mutex::new(Backlog { max_bytes, ..Backlog::default() }),
        }
    }

    /// Counts an event and sends it to all subscribers. Call this while the node is locked, so that events stay in
    /// order and each snapshot lies between two events.
    pub(crate) fn publish(&self, event: &Arc<Event>) {
        self.counters.published.increment();
        let counter = match event.kind {
            EventKind::NodeJoined { .. } => Some(&self.counters.joined),
            EventKind::NodeLeft { .. } => Some(&self.counters.left),
            EventKind::NodeSuspected { .. } => Some(&self.counters.suspected),
            EventKind::NodeRecovered { .. } => Some(&self.counters.recovered),
            EventKind::NodeDied { .. } => Some(&self.counters.died),
            EventKind::NodeForgotten { .. } => Some(&self.counters.forgotten),
            EventKind::NodeRestarted { .. } => Some(&self.counters.restarted),
            EventKind::NameRefused { .. } => Some(&self.counters.names_refused),
            EventKind::NodeConflict { .. } => Some(&self.counters.conflicts),
            EventKind::OtherCluster { .. } => Some(&self.counters.other_cluster),
            EventKind::KeyChanged { .. } => Some(&self.counters.keys_changed),
            _ => None,
        };

        if let Some(counter) = counter {
            counter.increment();
        }

        // With overflow enabled, this fails only if there is no subscriber or the bus is closed, so no reader misses
        // the event.
        if self.sender.try_broadcast(Arc::clone(event)).is_ok() {
            self.drop_oldest(event);
            self.notify_hooks();
        }
    }

    fn notify_hooks(&self) {
        if let Some(feed) = self.feed.get().and_then(Weak::upgrade) {
            feed.notify();
        }
    }

    /// Accounts for a new event, and drops the oldest events if the buffer exceeds its byte limit.
    fn drop_oldest(&self, event: &Event) {
        let len = self.sender.len();
        let kept = self.backlog().add(event, len);
        if kept < len {
            // A channel drops its oldest messages when its capacity is lowered.
            let mut sender = self.sender.clone();
            let capacity = sender.capacity();
            sender.set_capacity(kept);
            sender.set_capacity(capacity);
        }
    }

    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the events and bytes that fit before a subscriber is half the buffer behind, or `None` if no subscriber is
    /// worth waiting for. The other half is reserved for events that do not come from key-value transfers. The numbers
    /// are rounded down to powers of two, so that they seldom change.
    pub(crate) fn capacity(&self, now: Instant) -> Option<EventRoom> {
        /// An upper bound on the size of an event, excluding its key and values.
        const OVERHEAD: usize = 512;
        let mut backlog = self.backlog();
        let len = usize::try_from(backlog.pace.longest_backlog(now)?).unwrap_or(usize::MAX).min(backlog.offsets.len());
        let bytes = free_of_half(backlog.max_bytes, backlog.bytes_of_last(len));
        Some(EventRoom { events: free_of_half(self.sender.capacity(), len).min(bytes / OVERHEAD), bytes })
    }

    /// Closes the bus. Subscribers can still read the remaining events.
    pub(crate) fn close(&self) {
        self.sender.close();
        self.notify_hooks();
        self.observers.close();
        self.changes.notify(usize::MAX);
    }

    pub(crate) fn stats(&self) -> EventStats {
        let counters = &self.counters;
        EventStats {
            published: counters.published.get(),
            lost: counters.lost.get(),
            subscribers: u64::try_from(self.sender.receiver_count()).unwrap_or(u64::MAX),
            joined: counters.joined.get(),
            left: counters.left.get(),
            suspected: counters.suspected.get(),
            recovered: counters.recovered.get(),
            died: counters.died.get(),
            forgotten: counters.forgotten.get(),
            restarted: counters.restarted.get(),
            names_refused: counters.names_refused.get(),
            conflicts: counters.conflicts.get(),
            other_cluster: counters.other_cluster.get(),
            keys_changed: counters.keys_changed.get(),
        }
    }
}

/// Returns the largest power of two that can be added to `taken` without reaching half of `limit`, or 0.
fn free_of_half(limit: usize, taken: usize) -> usize {
    let free = (limit / 2).saturating_sub(taken + 1);
    if free == 0 { 0 } else { 1 << free.ilog2() }
}

#[cfg(test)]
mod tests {
    use async_broadcast::TryRecvError;
    use tidings_core::{Address, NodeId};

    use super::*;

    #[test]
    fn unread_subscription_retains_at_most_the_limit() {
        let node = NodeId::new("n".repeat(1_000), 1, Address::new("host", 1));
        let event = |sequence| Arc::new(Event::new(sequence, EventKind::NodeRecovered { node: node.clone() }));
        let limit = 10 * event(1).bytes();
        let bus = EventBus::new(100, limit);
        bus.publish(&event(1));
        let (mut slow, mut quick) = (bus.sender.new_receiver(), bus.sender.new_receiver());
        for sequence in 2..=30 {
            bus.publish(&event(sequence));
            assert_eq!(quick.try_recv().map(|event| event.sequence), Ok(sequence));
        }
        assert_eq!((bus.sender.len(), bus.sender.capacity()), (10, 100));
        assert_eq!(slow.try_recv().err(), Some(TryRecvError::Overflowed(19)));
        let read: Vec<u64> = std::iter::from_fn(|| slow.try_recv().ok()).map(|event| event.sequence).collect();
        assert_eq!(read, (21..=30).collect::<Vec<_>>());
        // Events that every subscriber has read are released.
        bus.publish(&event(31));
        assert_eq!((bus.sender.len(), bus.backlog().bytes_of_last(usize::MAX)), (1, event(31).bytes()));
    }
}
