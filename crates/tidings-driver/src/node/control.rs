//! The channel between a connection's task and the rest of the node.

use std::future;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::SystemTime;

use event_listener::Event;
use futures_lite::future::or;
use tidings_core::internal::{Abort, Credentials, Lease, Transmit};
use tidings_core::{Config, Instant, NodeId, Outcome};

use crate::runtime::Runtime;
use crate::runtime::clock::Clock;
use crate::runtime::signal::Signal;

/// The id of the peer that answered, or the failure and its reason.
pub(crate) type End = Result<NodeId, (Outcome, String)>;

/// Passes aborts and further exchanges to a connection's task, and the exchange's result to any task that waits for it.
#[derive(Debug, Default)]
pub(crate) struct Control {
    abort: OnceLock<Abort>,
    raised: Signal,
    end: OnceLock<End>,
    ended: Signal,
    /// The next exchange on a kept connection.
    transmit: Mutex<Option<Transmit>>,
    handed_over: Event,
    lease: Mutex<Lease>,
    shortened: Event,
    /// When the peer's certificate expires, by the wall clock. That may be set forward, unlike the clock of `lease`.
    pub(crate) certificate_end: OnceLock<SystemTime>,
}

impl Control {
    pub(crate) fn raise(&self, abort: Abort) {
        self.abort.get_or_init(|| abort);
        self.raised.raise();
    }

    /// Returns the abort, if the core has ended the exchange.
    pub(crate) fn abort(&self) -> Option<&Abort> {
        self.abort.get()
    }

    /// Waits until the core ends the exchange.
    pub(crate) async fn wait(&self) -> &Abort {
        self.raised.wait().await;
        match self.abort() {
            Some(abort) => abort,
            None => future::pending().await,
        }
    }

    /// Passes the next exchange to the task of a kept connection.
    pub(crate) fn hand_over(&self, transmit: Transmit) {
        *self.transmit.lock().unwrap_or_else(PoisonError::into_inner) = Some(transmit);
        self.handed_over.notify(1);
    }

    /// Waits for [`Control::hand_over`].
    pub(crate) async fn next_transmit(&self) -> Transmit {
        loop {
            let listener = self.handed_over.listen();
            if let Some(transmit) = self.transmit.lock().unwrap_or_else(PoisonError::into_inner).take() {
                return transmit;
            }
            listener.await;
        }
    }

    pub(crate) fn lease(&self) -> Lease {
        *self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// See [`Lease::shorten`].
    pub(crate) fn shorten_lease(&self, at: Instant, credentials: Credentials, config: &Config) {
        self.lease.lock().unwrap_or_else(PoisonError::into_inner).shorten(at, credentials, config);
        self.shortened.notify(usize::MAX);
    }

    /// Waits until the connection's lease has ended.
    pub(crate) async fn wait_out_lease<R: Runtime>(&self, clock: &Clock, is_idle: bool) {
        loop {
            let shortened = self.shortened.listen();
            match self.lease().end(is_idle) {
                None => shortened.await,
                Some(end) if clock.now() < end => or(shortened, R::sleep_until(clock.system(end))).await,
                Some(_) => return,
            }
        }
    }

    /// Marks the exchange as ended.
    pub(crate) fn end(&self, end: End) {
        self.end.get_or_init(|| end);
        self.ended.raise();
    }

    /// Waits until the exchange has ended. If the node stopped before the exchange started, this never completes.
    pub(crate) async fn wait_for_end(&self) -> &End {
        self.ended.wait().await;
        match self.end.get() {
            Some(end) => end,
            None => future::pending().await,
        }
    }
}
