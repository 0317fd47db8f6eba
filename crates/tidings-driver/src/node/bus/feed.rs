//! Hands the hooks their events, and lets their thread sleep through all others.
//!
//! While that thread waits, the publisher reads the subscription for it. So events without a hook neither wake it nor
//! fill the buffer.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use tidings_core::{Event, EventKind};

use crate::node::Shared;
use crate::node::bus::subscription::{Lagged, Subscription};

type Item = Result<Event, Lagged>;
type Filter = Box<dyn Fn(&EventKind) -> bool + Send>;

/// The subscription of a node's hooks. Never lock the node while holding this lock: the publisher does the reverse.
pub(crate) struct Feed(Mutex<FeedState>);

struct FeedState {
    events: Subscription,
    is_wanted: Filter,
    /// The item that the publisher has read for the hooks.
    ready: Option<Item>,
    /// Set while the hooks wait.
    waker: Option<Waker>,
}

impl Feed {
    /// Follows `events`, which must be new. A node has at most one feed.
    pub(crate) fn new(shared: &Shared, events: Subscription, is_wanted: Filter) -> Arc<Feed> {
        let feed = Arc::new(Feed(Mutex::new(FeedState { events, is_wanted, ready: None, waker: None })));
        let is_first = shared.bus.feed.set(Arc::downgrade(&feed)).is_ok();
        debug_assert!(is_first, "the node has a feed already");
        feed
    }

    /// Returns the next wanted event or gap, or `None` once the node has stopped and all events are read.
    pub(crate) fn poll_next(&self, context: &Context<'_>) -> Poll<Option<Item>> {
        let mut state = self.lock();
        let next = state.read();
        state.waker = if next.is_pending() { Some(context.waker().clone()) } else { None };
        next
    }

    /// Wakes the hooks if they wait and have something to do. Call it after each event, and after closing the bus.
    pub(crate) fn notify(&self) {
        let mut state = self.lock();
        if state.waker.is_none() {
            return;
        }
        let Poll::Ready(item) = state.read() else { return };
        state.ready = item;
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Goes on with `events`, which must be new. Returns how many unread events that skips.
    pub(crate) fn replace(&self, events: Subscription) -> u64 {
        let mut state = self.lock();
        let skipped = events.position().saturating_sub(state.events.position());
        state.events = events;
        skipped
    }

    fn lock(&self) -> MutexGuard<'_, FeedState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FeedState {
    fn read(&mut self) -> Poll<Option<Item>> {
        // Check for the close before reading, because a last event may arrive between an empty read and the close.
        let is_closed = self.events.receiver.is_closed();
        while let Some(item) = self.ready.take().or_else(|| self.events.try_next()) {
            match item {
                Ok(event) if !(self.is_wanted)(&event.kind) => {}
                item => return Poll::Ready(Some(item)),
            }
        }
        if is_closed { Poll::Ready(None) } else { Poll::Pending }
    }
}
