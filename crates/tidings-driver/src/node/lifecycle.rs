//! How far a node's leave and shutdown have come, and the work that the shutdown waits for.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::node::report::ShutdownReport;
use crate::runtime::signal::Signal;
use crate::runtime::tally::{Counted, Tally};

/// A graceful end raises `leaving`, `left`, `closing`, `stopping`, `cancelled`, `awaits_hooks` and `stopped`, in this order.
#[derive(Default)]
pub(crate) struct Lifecycle {
    /// Raised when the node starts to leave. Later writes are rejected, because they would reach no peer.
    pub(crate) leaving: Signal,
    /// Raised when the shutdown begins. Later writes and messages are rejected, while the node hands over earlier writes.
    pub(crate) closing: Signal,
    /// Raised after the hand-over. No new exchange is dialled or accepted afterwards.
    pub(crate) stopping: Signal,
    /// Raised to cancel all open exchanges.
    pub(crate) cancelled: Signal,
    /// Raised when the last handle is dropped, so that the shutdown stops waiting for background tasks.
    pub(crate) orphaned: Signal,
    /// The task that writes the file of remembered members.
    pub(crate) background: Arc<Tally>,
    /// The task that calls the hooks.
    pub(crate) hooks: Arc<Tally>,
    /// Raised when the shutdown waits for nothing but the hooks. The report is set by then.
    pub(crate) awaits_hooks: Signal,
    /// The open exchanges on connections, dialled and accepted.
    pub(crate) exchanges: Arc<Tally>,
    /// Those of `exchanges` that began before the shutdown.
    pub(crate) earlier_exchanges: Arc<Tally>,
    /// The tasks of connections. Those of kept and closing connections run without an open exchange.
    pub(crate) connections: Arc<Tally>,
    /// Raised when the node's task has ended.
    pub(crate) stopped: Signal,
    /// Raised on the core's `LeaveFinished` event. `farewell` is set by then.
    pub(crate) left: Signal,
    pub(crate) farewell: OnceLock<Farewell>,
    report: Mutex<Option<ShutdownReport>>,
}

impl Lifecycle {
    /// Returns whether the node has begun to leave or to shut down.
    pub(crate) fn is_ending(&self) -> bool {
        self.leaving.is_raised() || self.closing.is_raised()
    }

    /// Counts an open exchange, until the guards are dropped.
    pub(crate) fn count_exchange(&self) -> (Counted, Option<Counted>) {
        (self.exchanges.add(), (!self.closing.is_raised()).then(|| self.earlier_exchanges.add()))
    }

    /// Counts the background tasks that still run.
    pub(crate) fn tasks_unfinished(&self) -> usize {
        self.background.count() + self.hooks.count()
    }

    pub(crate) fn set_report(&self, report: ShutdownReport) {
        *self.report.lock().unwrap_or_else(PoisonError::into_inner) = Some(report);
    }

    /// Returns the result of the shutdown. It claims nothing if the node's task has not got that far.
    pub(crate) fn report(&self) -> ShutdownReport {
        self.report.lock().unwrap_or_else(PoisonError::into_inner).unwrap_or_default()
    }

    /// Stops the node without a hand-over, and cancels its exchanges.
    pub(crate) fn abort(&self) {
        self.stopping.raise();
        self.closing.raise();
        self.cancelled.raise();
    }
}

/// How many peers a leaving node has told of its leave, and how many more it should have told.
#[derive(Clone, Copy)]
pub(crate) struct Farewell {
    pub(crate) notified: usize,
    pub(crate) missing: usize,
}
