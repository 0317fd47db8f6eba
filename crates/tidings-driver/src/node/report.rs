//! Results of stopping a node.

/// The result of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShutdownReport {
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
    /// The result of the shutdown that followed.
    pub shutdown: ShutdownReport,
    /// The same as `notified`.
    #[deprecated(note = "renamed to `notified`")]
    #[cfg_attr(not(api_listing), doc(hidden))]
    pub told: usize,
    /// The same as `timed_out`.
    #[deprecated(note = "renamed to `timed_out`")]
    #[cfg_attr(not(api_listing), doc(hidden))]
    pub gave_up: bool,
}

#[expect(deprecated, reason = "the deprecated fields are still filled in")]
impl LeaveReport {
    pub(crate) fn new(notified: usize, timed_out: bool, shutdown: ShutdownReport) -> LeaveReport {
        LeaveReport { notified, timed_out, shutdown, told: notified, gave_up: timed_out }
    }
}
