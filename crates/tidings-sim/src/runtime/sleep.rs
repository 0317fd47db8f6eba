//! Timers in virtual time.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use super::engine;

/// Returns a future that completes when the runtime's clock reaches `deadline`.
pub(super) fn until(deadline: Instant) -> Sleep {
    Sleep { deadline, timer: None }
}

pub(super) struct Sleep {
    deadline: Instant,
    timer: Option<u64>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        let (poll, _former_waker) =
            engine::existing(|engine| engine.poll_timer(this.deadline, &mut this.timer, context.waker()));
        poll
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        // Drop the timer's waker here, after the engine has been released.
        drop(self.timer.and_then(|timer| engine::with(|engine| engine.forget_timer(timer))));
    }
}
