//! The error of a wait for the cluster or for the shared map.

use std::fmt;
use std::time::Duration;

use tidings_core::MAX_COPIES;

/// Why a wait ended without its result.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitError {
    /// The timeout passed.
    TimedOut {
        /// The awaited condition.
        awaited: String,
        /// The members at the end of the wait, any conflict of names, and the seeds that could not be reached.
        found: String,
        /// The timeout.
        after: Duration,
    },
    /// The node stopped, so its view no longer changes.
    Stopped {
        /// The awaited condition.
        awaited: String,
        /// The members at the end of the wait, any conflict of names, and the seeds that could not be reached.
        found: String,
    },
    /// [`wait_for_copies`](crate::Cluster::wait_for_copies) got a count outside 1 to [`MAX_COPIES`], and did not wait.
    InvalidCount {
        /// The count.
        count: usize,
    },
}

impl fmt::Display for WaitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitError::TimedOut { awaited, found, after } => {
                write!(f, "timed out after {after:?} waiting for {awaited}; {found}")
            }
            WaitError::Stopped { awaited, found } => {
                write!(f, "the node stopped while waiting for {awaited}; {found}")
            }
            WaitError::InvalidCount { count } => write!(f, "count is {count}; wait for 1 to {MAX_COPIES} copies"),
        }
    }
}

impl std::error::Error for WaitError {}
