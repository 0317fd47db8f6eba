//! The port that a node listens on. It is free as soon as the last handle to the node is dropped.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

use crate::runtime::DatagramSocket;

/// Shared between the node's task, which uses the sockets, and its handles, the last of which drops them.
pub(crate) struct Port(Mutex<Option<Sockets>>);

struct Sockets {
    /// The future that accepts connections. It owns the listener.
    accepting: Pin<Box<dyn Future<Output = ()> + Send>>,
    udp: Option<Box<dyn DatagramSocket>>,
}

impl Port {
    pub(crate) fn new(
        accepting: impl Future<Output = ()> + Send + 'static,
        udp: Option<Box<dyn DatagramSocket>>,
    ) -> Port {
        Port(Mutex::new(Some(Sockets { accepting: Box::pin(accepting), udp })))
    }

    /// Accepts connections until the port is free.
    pub(crate) async fn accepting(&self) {
        poll_fn(|context| {
            let mut slot = self.lock();
            if let Some(sockets) = slot.as_mut() {
                ready!(sockets.accepting.as_mut().poll(context));
                *slot = None;
            }
            Poll::Ready(())
        })
        .await;
    }

    /// Uses the UDP socket. `None`: there is none, or the port is free. `act` must not wait.
    pub(crate) fn with_udp<T>(&self, act: impl FnOnce(&dyn DatagramSocket) -> T) -> Option<T> {
        self.lock().as_ref()?.udp.as_deref().map(act)
    }

    /// Stops listening. Connections that were accepted stay open.
    pub(crate) fn free(&self) {
        let sockets = self.lock().take();
        drop(sockets);
    }

    /// A poll does not wait, so neither does anybody here.
    fn lock(&self) -> MutexGuard<'_, Option<Sockets>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
