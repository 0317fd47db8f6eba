//! Connections that stay open between exchanges, and the wait for the next exchange.

use bytes::Bytes;
use futures_lite::future::or;
use tidings_core::Outcome;
use tidings_core::internal::Transmit;

use crate::node::Shared;
use crate::node::control::Control;
use crate::runtime::Runtime;
use crate::transport::connection::{Secured, Traffic};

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
    let connection = &mut secured.connection;
    let given_up = async {
        or(control.wait_out_lease::<R>(&shared.clock, true), async {
            control.wait().await;
        })
        .await;
        IdleEvent::Close(Outcome::Cancelled)
    };
    let read = async {
        let traffic = Traffic::default();
        match connection.receive(&shared.counters, &traffic).await {
            Ok(_) if shared.lifecycle.stopping.is_raised() => IdleEvent::Close(Outcome::Cancelled),
            Ok(packet) => IdleEvent::Inbound(packet, traffic),
            Err(failure) => IdleEvent::Close(connection.link().outcome(failure.reason())),
        }
    };
    or(given_up, or(read, async { IdleEvent::Outbound(control.next_transmit().await) })).await
}
