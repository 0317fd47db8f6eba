//! Waits with a deadline, on the node's own clock.

use std::future::Future;
use std::time::{Duration, Instant};

use futures_lite::future::or;

use crate::node::Shared;

/// The node's runtime counts as hung if the node's task misses a deadline by this much.
const HANG_TIME: Duration = Duration::from_millis(100);

impl Shared {
    /// Returns the result of `work`, or `None` if `deadline` passes or the node stops first. Unlike
    /// [`by`](crate::runtime::deadline::by), this works outside the runtime, as the methods of a handle require.
    pub(crate) async fn by<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
        self.unless(self.sleep_until(deadline), work).await
    }

    /// Like [`by`](Shared::by), for a task of the node. It needs no backstop, since it runs only while the runtime does.
    pub(crate) async fn in_task_by<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
        self.unless((self.timer)(deadline), work).await
    }

    /// Like [`by`](Shared::by), for `work` that the node's task ends by `deadline` unless the runtime hangs.
    pub(crate) async fn unless_hung<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
        let hung = async {
            self.sleep_until(deadline).await;
            // Counted from now, because a stalled process may wake the caller before the task.
            self.sleep_until(self.clock.after(HANG_TIME)).await;
        };
        self.unless(hung, work).await
    }

    async fn unless<T>(&self, late: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
        let over = async {
            or(self.lifecycle.stopped.wait(), late).await;
            None
        };
        or(async { Some(work.await) }, over).await
    }

    /// Completes at `deadline`, on any thread, and even if the runtime hangs.
    pub(crate) async fn sleep_until(&self, deadline: Instant) {
        let timer = (self.timer)(deadline);
        match &self.backstop {
            Some(backstop) => or(timer, backstop.sleep_until(self.clock, deadline)).await,
            None => timer.await,
        }
    }
}
