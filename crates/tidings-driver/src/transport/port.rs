//! The sockets on which a node listens. They close as soon as the last handle to the node is dropped.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Poll, ready};

use crate::runtime::DatagramSocket;

/// The listening sockets, shared between the node's task, which uses them, and the handles, the last of which closes
/// them.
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

    /// Accepts connections until the node stops or the sockets are closed.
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

    /// Calls `act` with the UDP socket. Returns `None` if there is no such socket or it is closed. `act` must not
    /// block.
    pub(crate) fn with_udp<T>(&self, act: impl FnOnce(&dyn DatagramSocket) -> T) -> Option<T> {
        self.lock().as_ref()?.udp.as_deref().map(act)
    }

    /// Adds a UDP socket that was bound late. Drops it if the sockets are closed.
    pub(crate) fn set_udp(&self, udp: Box<dyn DatagramSocket>) {
        if let Some(sockets) = self.lock().as_mut() {
            sockets.udp = Some(udp);
        }
    }

    /// Stops listening. Connections that were accepted stay open.
    pub(crate) fn free(&self) {
        let sockets = self.lock().take();
        drop(sockets);
    }

    /// Locks the sockets. The lock is held for one poll at most, so this never blocks for long.
    fn lock(&self) -> MutexGuard<'_, Option<Sockets>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
