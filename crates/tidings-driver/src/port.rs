//! The port that a node listens on. It is free as soon as the last handle to the node is dropped.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

/// The future that accepts connections. It owns the listener, so whoever drops it frees the port.
type Accepting = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Shared between the node's task, which polls the future, and its handles, the last of which drops it.
pub(crate) struct Port(Mutex<Option<Accepting>>);

impl Port {
    pub(crate) fn new(accepting: impl Future<Output = ()> + Send + 'static) -> Port {
        Port(Mutex::new(Some(Box::pin(accepting))))
    }

    /// Accepts connections until the port is free.
    pub(crate) async fn accepting(&self) {
        poll_fn(|context| {
            let mut slot = self.lock();
            if let Some(accepting) = slot.as_mut() {
                ready!(accepting.as_mut().poll(context));
                *slot = None;
            }
            Poll::Ready(())
        })
        .await;
    }

    /// Stops listening. Connections that were accepted stay open.
    pub(crate) fn free(&self) {
        let accepting = self.lock().take();
        drop(accepting);
    }

    /// A poll does not wait, so neither does anybody here.
    fn lock(&self) -> MutexGuard<'_, Option<Accepting>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
