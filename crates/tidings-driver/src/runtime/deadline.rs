//! Helpers that run a future with a deadline, or wait for the first of several futures.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures_lite::future;

use crate::runtime::Runtime;

/// The cap on all timeouts, because timers do not support much longer ones.
pub(crate) const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// Returns the result of `work`, or `None` if `deadline` passes first. If both are ready, `work` wins.
pub(crate) async fn by<R: Runtime, T>(deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
    let late = async {
        R::sleep_until(deadline).await;
        None
    };
    future::or(async { Some(work.await) }, late).await
}

/// Returns the instant that lies `timeout` in the future.
pub(crate) fn after<R: Runtime>(timeout: Duration) -> Instant {
    R::now() + timeout.min(MAX_TIMEOUT)
}

/// Like [`by`], with a deadline `timeout` from now.
pub(crate) async fn within<R: Runtime, T>(timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
    by::<R, _>(after::<R>(timeout), work).await
}

/// Waits until one of the futures completes, and removes it. Returns `None` if there are none.
pub(crate) async fn next<T>(open: &mut Vec<Pin<Box<impl Future<Output = T>>>>) -> Option<T> {
    if open.is_empty() {
        return None;
    }
    poll_fn(|context| {
        for (position, future) in open.iter_mut().enumerate() {
            if let Poll::Ready(done) = future.as_mut().poll(context) {
                drop(open.swap_remove(position));
                return Poll::Ready(Some(done));
            }
        }
        Poll::Pending
    })
    .await
}
