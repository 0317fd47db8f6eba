//! Delivers events from the node to its subscribers.

pub(crate) mod death;
mod feed;
pub(crate) mod hooks;
mod key_index;
mod pace;
pub(crate) mod stale;
pub(crate) mod stuck;
pub(crate) mod watch;

use std::collections::VecDeque;
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{Context, Poll, ready};

use async_broadcast::{InactiveReceiver, Receiver, RecvError, Sender, TryRecvError};
use futures_core::Stream;
use futures_lite::stream;
use tidings_core::{Event, EventKind, EventRoom, Instant, Snapshot};

use crate::events::feed::Feed;
use crate::events::pace::{Cursor, Pace};
use crate::events::stale::Observers;
use crate::node::Shared;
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
    pub(crate) fn room(&self, now: Instant) -> Option<EventRoom> {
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

/// The number of events that this subscriber lost because the buffer was full.
///
/// The count ignores any prefix filter. The stream continues with the oldest event still in the buffer. To recover a
/// consistent view, call [`Subscription::resubscribe`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lagged(pub u64);

impl fmt::Display for Lagged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Lagged(count) = self;
        write!(
            f,
            "{count} events were lost because the buffer was full; resubscribe for a complete view, and read faster, or \
             raise event_buffer and limits.max_queued_event_bytes"
        )
    }
}

impl std::error::Error for Lagged {}

/// A snapshot of the cluster and a stream of all events after it, with no gap in between.
///
/// If the subscriber reads too slowly and loses events, the stream yields `Err(`[`Lagged`]`)`. When the node stops,
/// the remaining events can still be read, then the stream ends. A subscription does not keep the node running.
///
/// Membership and short writes never wait for a subscriber. A transfer of many key-values slows down for one that keeps
/// reading, to no less than 120 KiB a round. It does not wait for one that has read none of its events for a second, nor
/// for one that has lost events and has not caught up or resubscribed since.
#[must_use = "a subscription that is dropped reads nothing"]
pub struct Subscription {
    snapshot: Snapshot,
    prefix: Option<String>,
    receiver: Receiver<Arc<Event>>,
    cursor: Arc<Cursor>,
    /// The event after a gap. The gap is reported first.
    after_gap: Option<Arc<Event>>,
    shared: Arc<Shared>,
}

impl Subscription {
    pub(crate) fn new(shared: &Arc<Shared>, prefix: Option<String>) -> Subscription {
        let (snapshot, receiver, cursor) = start(shared);
        Subscription { snapshot, prefix, receiver, cursor, after_gap: None, shared: Arc::clone(shared) }
    }

    /// The state immediately before the first event of the stream.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Waits for the next event. Returns `None` once the node has stopped and all events are read. Dropping the
    /// future loses no event.
    pub async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        stream::StreamExt::next(self).await
    }

    /// Returns the next event if one is waiting. `None` means that there is none at the moment, or that the stream
    /// has ended.
    pub fn try_next(&mut self) -> Option<Result<Event, Lagged>> {
        loop {
            let event = match self.after_gap.take() {
                Some(event) => event,
                None => match self.receiver.try_recv() {
                    Ok(event) => event,
                    Err(TryRecvError::Overflowed(_)) => continue,
                    Err(TryRecvError::Empty | TryRecvError::Closed) => return None,
                },
            };
            if let Some(item) = self.item(event) {
                return Some(item);
            }
        }
    }

    /// Discards unread events and takes a new [`snapshot`](Subscription::snapshot); the stream continues from there.
    pub fn resubscribe(&mut self) {
        (self.snapshot, self.receiver, self.cursor) = start(&self.shared);
        self.after_gap = None;
    }

    fn unread(&self) -> usize {
        self.receiver.len() + usize::from(self.after_gap.is_some())
    }

    /// The sequence number of the last event that was read or lost.
    pub(crate) fn position(&self) -> u64 {
        self.cursor.position()
    }

    /// Converts a received event into the subscriber's item, if there is one. Events are missing if this subscriber is
    /// slow, or if one call has caused more of them than the node queues.
    fn item(&mut self, event: Arc<Event>) -> Option<Result<Event, Lagged>> {
        let missed = event.sequence.saturating_sub(self.position() + 1);
        if missed > 0 {
            self.cursor.advance_to(event.sequence - 1);
            self.cursor.set_lagging(true);
            self.after_gap = Some(event);
            self.shared.bus.counters.lost.add(missed);
            return Some(Err(Lagged(missed)));
        }

        self.cursor.advance_to(event.sequence);
        if self.cursor.is_lagging() && event.sequence >= self.shared.bus.backlog().pace.published {
            self.cursor.set_lagging(false);
        }
        if self.wants(&event) { Some(Ok(Arc::unwrap_or_clone(event))) } else { None }
    }

    fn wants(&self, event: &Event) -> bool {
        match (&self.prefix, &event.kind) {
            (Some(prefix), EventKind::KeyChanged { key, .. }) => key.starts_with(prefix.as_str()),
            _ => true,
        }
    }
}

fn start(shared: &Shared) -> (Snapshot, Receiver<Arc<Event>>, Arc<Cursor>) {
    shared.between_events(|node, now| {
        let snapshot = node.snapshot(now);
        let cursor = shared.bus.backlog().pace.add(now, snapshot.sequence);
        (snapshot, shared.bus.sender.new_receiver(), cursor)
    })
}

impl Stream for Subscription {
    type Item = Result<Event, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let event = match self.after_gap.take() {
                Some(event) => event,
                None => match ready!(Pin::new(&mut self.receiver).poll_recv(context)) {
                    Some(Ok(event)) => event,
                    Some(Err(RecvError::Overflowed(_))) => continue,
                    Some(Err(RecvError::Closed)) | None => return Poll::Ready(None),
                },
            };
            if let Some(item) = self.item(event) {
                return Poll::Ready(Some(item));
            }
        }
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription")
            .field("node", &self.shared.id)
            .field("prefix", &self.prefix)
            .field("unread", &self.unread())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::{Address, NodeId};

    use super::*;

    #[test]
    fn unread_subscription_retains_at_most_the_limit() {
        let node = NodeId::new("n".repeat(1_000), 1, Address::new("host", 1));
        let event = |sequence| Arc::new(Event { sequence, kind: EventKind::NodeRecovered { node: node.clone() } });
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
