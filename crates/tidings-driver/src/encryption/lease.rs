//! Limits how long a kept connection may rely on its handshake.

use std::future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_lite::future::or;

use crate::runtime::Runtime;
use crate::runtime::deadline::after;
use crate::runtime::signal::Signal;

/// Issues leases to connections, and revokes them when the node's keys or certificates are replaced.
#[derive(Debug, Default)]
pub(crate) struct Leases(Mutex<Arc<Signal>>);

impl Leases {
    /// Returns the lease for a handshake that is about to begin.
    pub(crate) fn grant(&self) -> Lease {
        Lease { revoked: Arc::clone(&self.0.lock().unwrap_or_else(PoisonError::into_inner)), until: None }
    }

    /// Ends all leases that were granted so far.
    #[cfg(any(feature = "key", feature = "tls-no-provider"))]
    pub(crate) fn revoke(&self) {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)).raise();
    }
}

/// The period for which a connection's handshake stays valid. No new exchange begins on the connection afterwards.
#[derive(Debug)]
pub(crate) struct Lease {
    revoked: Arc<Signal>,
    until: Option<Instant>,
}

impl Lease {
    /// Limits the lease to the time for which the peer's certificates are valid, if it has any.
    pub(crate) fn within<R: Runtime>(self, valid_for: Option<Duration>) -> Lease {
        Lease { until: valid_for.map(after::<R>), ..self }
    }

    pub(crate) async fn end<R: Runtime>(&self) {
        let expired = async {
            match self.until {
                Some(until) if until > R::now() => R::sleep_until(until).await,
                Some(_) => {}
                None => future::pending().await,
            }
        };
        or(self.revoked.wait(), expired).await;
    }
}
