//! Lets a hook block for some virtual time, as it would block its thread on a real runtime.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::{Runtime, Simulated};

thread_local! {
    /// The time that the task which is being polled has asked for.
    static BLOCKED_FOR: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Call this in a hook. The node's hooks then get no further event for `duration`, while its other tasks go on.
pub fn block_hooks_for(duration: Duration) {
    BLOCKED_FOR.set(Some(duration));
}

/// Runs a task that may call [`block_hooks_for`].
pub(super) async fn run(task: impl Future<Output = ()>) {
    let mut task = pin!(task);
    let mut poll = |context: &mut Context<'_>| match (task.as_mut().poll(context), BLOCKED_FOR.take()) {
        (Poll::Ready(()), _) => Poll::Ready(None),
        (Poll::Pending, None) => Poll::Pending,
        (Poll::Pending, blocked_for) => Poll::Ready(blocked_for),
    };
    while let Some(duration) = poll_fn(&mut poll).await {
        Simulated::sleep(duration).await;
    }
}
