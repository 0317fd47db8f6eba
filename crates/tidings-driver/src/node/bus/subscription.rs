//! One subscriber's end of the bus.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use async_broadcast::{Receiver, RecvError, TryRecvError};
use futures_core::Stream;
use futures_lite::stream;
use tidings_core::{Event, EventKind, Snapshot};

use crate::node::Shared;
use crate::node::bus::pace::Cursor;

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
    pub(super) receiver: Receiver<Arc<Event>>,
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
