//! Connects to a peer, which may have several addresses.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidings_core::internal::Transmit;

use super::open::OpenExchange;
use crate::error::failure::Failure;
use crate::network::{Destination, NetworkStream};
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::deadline::{next, within};

/// The maximum wait for one address of a host before the next one is dialled in parallel.
const MAX_NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(150);

/// Resolves the host of an exchange, connects to it, and returns the stream and its address.
pub(super) async fn connect<R: Runtime>(
    exchange: &OpenExchange,
    transmit: &Transmit,
) -> Result<(NetworkStream, SocketAddr), Failure> {
    let shared = &*exchange.shared;
    exchange.is_resolving.store(true, Ordering::Relaxed);
    let addresses = shared.names.addresses::<R>(&transmit.to, R::now() + transmit.connect_timeout).await;
    shared.note_own_verdicts(&transmit.to);
    let addresses = addresses?;
    exchange.is_resolving.store(false, Ordering::Relaxed);

    let delivery_timeout = shared.read(|node, _| node.config().exchange_timeouts.packet);
    let destination = |address| Destination {
        address,
        tls_name: transmit.tls_name.clone(),
        connect_timeout: transmit.connect_timeout,
        delivery_timeout,
        source: shared.source,
        is_member_stream: false,
    };
    connect_to_any::<R>(shared, addresses.into_iter().map(destination).collect()).await
}

/// Connects to one of a host's addresses, and returns the stream and that address. The next address is dialled when
/// an attempt fails or exceeds its share of the timeout; slow attempts continue in parallel.
pub(super) async fn connect_to_any<R: Runtime>(
    shared: &Shared,
    addresses: Vec<Destination>,
) -> Result<(NetworkStream, SocketAddr), Failure> {
    let timeout = addresses.first().map_or(Duration::ZERO, |first| first.connect_timeout);
    let share = timeout / u32::try_from(addresses.len()).unwrap_or(u32::MAX).max(1);
    let share = share.min(MAX_NEXT_ADDRESS_DELAY);

    let mut waiting = addresses.into_iter();
    let mut open = Vec::new();
    let mut failure = Failure::ConnectTimedOut;
    loop {
        if let Some(address) = waiting.next() {
            open.push(Box::pin(connect_to(shared, address)));
        }

        let ended = match waiting.len() {
            0 => next(&mut open).await,
            _ => match within::<R, _>(share, next(&mut open)).await {
                Some(ended) => ended,
                None => continue,
            },
        };

        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err(last)) => failure = last,
            None => return Err(failure),
        }
    }
}

async fn connect_to(shared: &Shared, to: Destination) -> Result<(NetworkStream, SocketAddr), Failure> {
    let address = to.address;
    Ok((shared.network.connect(to).await.map_err(Failure::of_dial)?, address))
}
