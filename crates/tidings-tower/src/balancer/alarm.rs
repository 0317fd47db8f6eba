//! The timer that successive calls on a connection share.

use std::time::Instant;

use tidings_driver::Sleep;

/// A timer that goes on running after its call has ended.
///
/// On tokio, setting and cancelling a timer both take a lock that all threads share. Most calls end long before their
/// deadline, so the timer of an earlier call is enough for them. Between calls, it may keep the last caller's waker.
#[derive(Default)]
pub(super) struct Alarm {
    running: Option<(Instant, Sleep)>,
}

impl Alarm {
    pub(super) async fn until(&mut self, deadline: Instant, timer: impl Fn(Instant) -> Sleep) {
        if let Some((due, sleep)) = &mut self.running
            && *due <= deadline
        {
            sleep.await;
        }

        let (_, sleep) = self.running.insert((deadline, timer(deadline)));
        sleep.await;
        self.running = None;
    }

    /// Takes over the timer of `other`, unless this alarm has its own.
    pub(super) fn adopt(&mut self, other: &mut Alarm) {
        if self.running.is_none() {
            self.running = other.running.take();
        }
    }
}
