//! Lets the parts of the agent add their own notices and metrics to those of the node.

use std::fmt;

use tidings_services::internal::Warning;

use crate::metrics::output::Output;

/// A part of the agent that reports on itself. Both calls run while a request waits, so they must not block.
pub trait Diagnostics: Send + Sync + 'static {
    /// Returns its present problems.
    fn notices(&self) -> Vec<Warning>;

    /// Writes its metrics, which get the prefix `tidings_`.
    ///
    /// # Errors
    ///
    /// Returns the error of `out`.
    fn metrics(&self, out: &mut Output<'_>) -> fmt::Result;
}
