//! A count of unfinished work, whose end a task can wait for.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use event_listener::Event;

/// The number of [`Counted`] guards that exist.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    count: AtomicUsize,
    emptied: Event,
}

impl Tally {
    /// Counts one more, until the returned guard is dropped.
    pub(crate) fn add(self: &Arc<Tally>) -> Counted {
        self.count.fetch_add(1, Ordering::SeqCst);
        Counted(Arc::clone(self))
    }

    /// Like [`add`](Tally::add), unless the count has reached `limit`.
    pub(crate) fn add_below(self: &Arc<Tally>, limit: usize) -> Option<Counted> {
        self.count.try_update(Ordering::SeqCst, Ordering::SeqCst, |count| (count < limit).then_some(count + 1)).ok()?;
        Some(Counted(Arc::clone(self)))
    }

    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::SeqCst)
    }

    /// Waits until the count is zero.
    pub(crate) async fn ended(&self) {
        while self.count() > 0 {
            let listener = self.emptied.listen();
            if self.count() == 0 {
                return;
            }
            listener.await;
        }
    }
}

/// Counts in a [`Tally`] until it is dropped, which also happens when the runtime shuts down.
#[must_use]
pub(crate) struct Counted(Arc<Tally>);

impl Drop for Counted {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::SeqCst) == 1 {
            self.0.emptied.notify(usize::MAX);
        }
    }
}
