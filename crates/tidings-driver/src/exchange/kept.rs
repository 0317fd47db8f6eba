//! Connections that stay open between exchanges: their lifetime, and the wait for the next exchange.

use std::future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_lite::future::or;
use tidings_core::{Outcome, PeerIdentity, Transmit};

use crate::exchange::control::Control;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::deadline::after;
use crate::runtime::signal::Signal;
use crate::transport::connection::{Connection, Traffic};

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

    async fn end<R: Runtime>(&self) {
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

/// A connection after its handshake.
pub(crate) struct Secured {
    pub(crate) connection: Connection,
    pub(crate) identity: PeerIdentity,
    pub(crate) lease: Lease,
}

/// The event that ends the wait on an idle connection.
pub(crate) enum IdleEvent {
    /// This node opens another exchange.
    Outbound(Transmit),
    /// The peer opens another exchange with this packet.
    Inbound(Bytes, Traffic),
    /// The connection must close, and the core gets this outcome.
    Close(Outcome),
}

/// Waits for the next exchange on an idle connection, or for its end.
pub(crate) async fn next_idle_event<R: Runtime>(
    shared: &Shared,
    secured: &mut Secured,
    control: &Control,
) -> IdleEvent {
    let Secured { connection, lease, .. } = secured;
    let given_up = async {
        or(lease.end::<R>(), async {
            control.wait().await;
        })
        .await;
        IdleEvent::Close(Outcome::Cancelled)
    };
    let read = async {
        let traffic = Traffic::default();
        match connection.receive(shared, &traffic).await {
            Ok(_) if shared.stopping.is_raised() => IdleEvent::Close(Outcome::Cancelled),
            Ok(packet) => IdleEvent::Inbound(packet, traffic),
            Err(failure) => IdleEvent::Close(connection.link().outcome(failure.reason())),
        }
    };
    or(given_up, or(read, async { IdleEvent::Outbound(control.next_transmit().await) })).await
}
