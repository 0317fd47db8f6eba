//! The connection and the handshakes with which a stream between members begins.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::NodeId;
use tidings_core::internal::streams::{StreamAnswer, StreamRequest};
use tidings_core::internal::{Keeping, Link, Next, Reply};

use super::connect::connect_to_any;
use super::open::OpenExchange;
use super::steps::{Failed, Finished, Leftover, finish, note_rejected, secure};
use crate::error::failure::Failure;
use crate::network::Destination;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::deadline::by;
use crate::transport::connection::Secured;

/// A program's bytes may be as late as its reader likes.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(86_400);

/// Connects to a member, and runs the handshakes. The core does not learn of the connection.
pub(crate) fn dial<R: Runtime>(
    shared: Arc<Shared>,
    member: NodeId,
) -> Pin<Box<dyn Future<Output = Result<Secured, Failure>> + Send>> {
    Box::pin(async move {
        let to = member.gossip_advertise_addr();
        let connect_timeout = shared.read(|node, _| node.config().exchange_timeouts.connect);
        let deadline = R::now() + connect_timeout;
        let addresses = if member.name() == shared.id.name() {
            vec![own_address(shared.local_addr)]
        } else {
            shared.names.addresses::<R>(to, deadline).await?
        };

        let destination = |address| Destination {
            address,
            tls_name: member.tls_name().map(String::from),
            connect_timeout,
            delivery_timeout: DELIVERY_TIMEOUT,
            source: shared.source,
            is_member_stream: true,
        };
        let connecting = connect_to_any::<R>(&shared, addresses.into_iter().map(destination).collect());
        let (stream, _) = by::<R, _>(deadline, connecting).await.ok_or(Failure::ConnectTimedOut)??;

        let handshake = shared.protection.connect(stream, to, member.tls_name());
        secure::<R>(&shared, handshake, Link::dialled(shared.max_frame)).await.map_err(|failed| failed.failure)
    })
}

/// Returns where a node reaches itself. A NAT may not lead back from its advertised address.
fn own_address(listening: SocketAddr) -> SocketAddr {
    match listening {
        SocketAddr::V4(own) if own.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, own.port()).into(),
        SocketAddr::V6(own) if own.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, own.port()).into(),
        own => own,
    }
}

/// Answers the request for a stream in `packet`, and hands an accepted one to its listener. The exchange ends either way, and
/// so frees its slot.
pub(super) async fn accept(open: &OpenExchange, mut secured: Secured, packet: &[u8]) -> Result<Finished, Failed> {
    let shared = &open.shared;
    let place = match shared.read(|node, _| StreamRequest::admit(node, packet, &secured.identity)) {
        Ok(Some(request)) => shared.streams.reserve(shared, request),
        Ok(None) => Err(StreamAnswer::OtherProcess),
        Err(rejected) => {
            note_rejected(open, &rejected);
            return Ok(finish(shared, secured.connection, Some(rejected)).await);
        }
    };

    let credential = secured.connection.expect_records(&shared.protection);
    let answer = place.as_ref().err().copied().unwrap_or(StreamAnswer::Accepted);
    let reply = Reply { packet: Some(answer.encode()), next: Next::Close, rejected: None };
    secured.connection.reply(&shared.counters, &open.traffic, &reply, Keeping::default()).await?;

    let Ok(deliver) = place else { return Ok(finish(shared, secured.connection, None).await) };
    deliver(secured, credential)?;
    Ok(Finished { rejected: None, leftover: Leftover::Nothing })
}
