//! Results of stopping a node.

use tidings_core::MapHandover;

/// The result of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShutdownReport {
    /// Whether another member has confirmed all of this node's writes. If not, the last ones may be lost: the node was
    /// alone, or no member confirmed them in time.
    pub handed_over: bool,
    /// Exchanges that did not finish in time and were cancelled.
    pub exchanges_cancelled: usize,
    /// Background tasks that did not finish in time and are still running: the one that calls the hooks, and the one
    /// that writes the file of remembered members.
    pub tasks_unfinished: usize,
}

/// The result of a graceful leave.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaveReport {
    /// The number of live peers that this node notified itself; 0 if `leave_timeout` passed or a shutdown began.
    pub notified: usize,
    /// Whether the node stopped before enough peers were notified: `leave_timeout` passed, a shutdown began, or they
    /// did not answer in four rounds. They may report this node as dead.
    pub timed_out: bool,
    /// What has become of the [shared map](crate::SharedMap). `None` if the node has none.
    pub shared_map: Option<MapHandover>,
    /// The result of the shutdown that followed.
    pub shutdown: ShutdownReport,
}
