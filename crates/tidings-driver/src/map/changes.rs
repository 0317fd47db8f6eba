//! A stream of the shared map's changes. It has no queue: it compares the table with the one that it last reported.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use event_listener::EventListener;
use futures_core::Stream;
use tidings_core::SharedChange;
use tidings_core::internal::shared_map::View;

use super::SharedMap;

/// The changes of the [`SharedMap`], beginning with its present values. See [`SharedMap::changes`].
///
/// It cannot lag: a slow reader skips intermediate values. Keys come in no particular order.
#[must_use = "a stream that is dropped reads nothing"]
pub struct SharedChanges {
    map: SharedMap,
    prefix: String,
    has_all_entries: bool,
    /// The table that the reader has once it has read `unread`.
    reported: Arc<View>,
    unread: Vec<SharedChange>,
    listener: Option<EventListener>,
}

impl SharedChanges {
    pub(super) fn new(map: SharedMap, prefix: String) -> SharedChanges {
        map.participation.watchers.add(&prefix);
        SharedChanges {
            map,
            prefix,
            has_all_entries: false,
            reported: Arc::default(),
            unread: Vec::new(),
            listener: None,
        }
    }

    /// Also reports the deletions of keys that the reader has not seen, and when the map drops a deletion. Use it to keep
    /// a copy for [`Builder::restore_shared_map`](crate::Builder::restore_shared_map).
    pub fn all_entries(mut self) -> SharedChanges {
        self.has_all_entries = true;
        self
    }

    /// Waits for the next change. Returns `None` once the node has stopped and all changes are read. Dropping the future
    /// loses no change.
    pub async fn next(&mut self) -> Option<SharedChange> {
        futures_lite::StreamExt::next(self).await
    }

    /// Returns the next change, or `None` if the reader is up to date.
    pub fn try_next(&mut self) -> Option<SharedChange> {
        if self.unread.is_empty() {
            self.compare();
        }
        self.unread.pop()
    }

    fn compare(&mut self) {
        let present = self.map.participation.view.load_full();
        if !Arc::ptr_eq(&present, &self.reported) {
            self.unread = present.changes_since(&self.reported, &self.prefix, self.has_all_entries);
            self.reported = present;
        }
    }
}

impl Stream for SharedChanges {
    type Item = SharedChange;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<SharedChange>> {
        loop {
            let has_ended = self.map.participation.ended.is_raised();
            let change = self.try_next();
            if change.is_some() || has_ended {
                return Poll::Ready(change);
            }

            // Look once more after registering the listener, so that no change is missed.
            match &mut self.listener {
                Some(listener) => {
                    ready!(Pin::new(listener).poll(context));
                    self.listener = None;
                }
                None => self.listener = self.map.participation.watchers.listen(&self.prefix),
            }
        }
    }
}

impl Drop for SharedChanges {
    fn drop(&mut self) {
        self.map.participation.watchers.remove(&self.prefix);
    }
}

impl fmt::Debug for SharedChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedChanges").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}
