//! What tidings-http shows of the problems that the node logs.

use tidings_core::Outcome;

use super::Cluster;
use crate::notices::Notice;

impl<R> Cluster<R> {
    /// The present problems with the node's address and certificates.
    #[doc(hidden)]
    #[must_use]
    pub fn notices(&self) -> Vec<Notice> {
        self.shared().notices.all()
    }

    /// Why TCP to a member fails whatever the size of the packets, if it does.
    #[doc(hidden)]
    #[must_use]
    pub fn tcp_failure(&self, name: &str) -> Option<Outcome> {
        self.shared().tcp_failure(name)
    }
}
