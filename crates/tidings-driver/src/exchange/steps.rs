//! The steps of one exchange: the connection, the handshakes, and the packets.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::streams::concerns_stream;
use tidings_core::internal::{Credentials, Handshake, Link, LinkPhase, NodeIo, Transmit, Via};
use tidings_core::wire::frame::FrameError;
use tidings_core::{LinkError, Node, Outcome, Rejected};
use tracing::{debug, warn};

use super::connect::connect;
use super::open::OpenExchange;
use super::stream;
use crate::error::failure::Failure;
use crate::network::NetworkStream;
use crate::network::stream::{Established, Stream};
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::stats::history::Direction;
use crate::transport::connection::{Connection, Expiry, Secured};
use crate::transport::read_ahead::ReadAhead;

/// How long a CPU-starved node delays a handshake, so that datagrams are answered first. A connection often repeats the
/// request of an unanswered datagram, and the dialler closes it as soon as the answer arrives.
const STARVED_HANDSHAKE_DELAY: Duration = Duration::from_millis(5);

/// What remains of the connection after an exchange.
pub(super) enum Leftover {
    Nothing,
    /// The stream must linger, because the peer still has to read a refusal or send its close notification.
    Closing(Stream),
    /// A connection that the node keeps.
    Kept(Box<Secured>),
}

/// An exchange that the node has ended.
pub(super) struct Finished {
    /// Why the node has rejected the last packet, if it has.
    pub(super) rejected: Option<Rejected>,
    pub(super) leftover: Leftover,
}

/// An exchange that has broken off.
pub(super) struct Failed {
    pub(super) failure: Failure,
    pub(super) leftover: Leftover,
}

impl From<Failure> for Failed {
    fn from(failure: Failure) -> Failed {
        Failed { failure, leftover: Leftover::Nothing }
    }
}

/// Connects to the peer, performs the handshake, and runs the exchange.
pub(super) async fn run_dialled<R: Runtime>(open: &OpenExchange, transmit: &Transmit) -> Result<Finished, Failed> {
    let shared = &*open.shared;
    let (stream, address) = connect::<R>(open, transmit).await?;
    open.is_connected.store(true, Ordering::Relaxed);
    if shared.protection.handshake() != Handshake::None {
        shared.with_node(|node, now| node.handle_established(now, transmit.exchange));
    }

    let handshake = shared.protection.connect(stream, &transmit.to, transmit.tls_name.as_deref());
    let secured = secure::<R>(shared, handshake, Link::dialled(shared.max_frame)).await;
    let secured = secured.inspect(|secured| limit_lease(open, secured));
    if secured.as_ref().err().is_none_or(|failed| failed.failure.reason() == Outcome::KeyRefused) {
        shared.note_verdict(&transmit.to, address, secured.is_ok());
    }
    let finished = send_request(open, secured?, transmit).await?;

    match finished.rejected {
        Some(Rejected::OwnPacket) => shared.reached_itself::<R>(&transmit.to, address),
        Some(_) => shared.names.distrust(&transmit.to),
        None => {
            shared.names.reached_another(address);
            shared.log_limiter.forget(&open.peer());
        }
    }
    Ok(finished)
}

/// Sends the packet that opens an exchange, unless it is out of date, and runs the exchange.
pub(super) async fn send_request(
    open: &OpenExchange,
    mut secured: Secured,
    transmit: &Transmit,
) -> Result<Finished, Failed> {
    if !open.shared.with_node(|node, now| node.handle_connected(now, transmit.exchange)) {
        return Err(open.control.abort().map_or(Failure::Stale, |abort| open.aborted(abort)).into());
    }
    secured.connection.open(&open.shared.counters, &open.traffic, &transmit.packet).await?;
    run_exchange(open, secured, None).await
}

/// Performs the handshake on an accepted connection, and runs the exchange.
pub(super) async fn run_accepted<R: Runtime>(
    open: &OpenExchange,
    mut stream: NetworkStream,
) -> Result<Finished, Failed> {
    let shared = &*open.shared;
    if shared.protection.handshake() != Handshake::None && shared.read(Node::busy_since).is_some() {
        if shared.protection.datagram_overhead().is_some() {
            R::sleep(STARVED_HANDSHAKE_DELAY).await;
        }
        let mut ahead = ReadAhead::new(stream.0.stream);
        if ahead.is_abandoned().await {
            return Err(Failure::Abandoned.into());
        }
        stream.0.stream = Box::new(ahead);
    }

    let mut secured = secure::<R>(shared, shared.protection.accept(stream), Link::accepted(shared.max_frame)).await?;
    limit_lease(open, &secured);
    let opening = receive(open, &mut secured).await?;
    if concerns_stream(&opening) {
        return stream::accept(open, secured, &opening).await;
    }
    run_exchange(open, secured, Some(opening)).await
}

/// Runs `handshake`, then that of `link`. If TLS or the encryption key refuses the peer, its stream is left over,
/// so that it can read the refusal.
pub(super) async fn secure<R: Runtime>(
    shared: &Shared,
    handshake: impl Future<Output = Result<Established, (Failure, Option<Stream>)>>,
    mut link: Link,
) -> Result<Secured, Failed> {
    let (began, began_by_wall_clock) = (shared.clock.now(), R::wall_clock());
    let Established { stream, identity, valid_for } = match handshake.await {
        Ok(established) => established,
        Err((failure @ Failure::Tls(_), Some(stream))) => {
            return Err(Failed { failure, leftover: Leftover::Closing(stream) });
        }
        Err((failure, _)) => return Err(failure.into()),
    };

    let expiry = valid_for
        .map(|left| Expiry { by_node_clock: began + left, by_wall_clock: began_by_wall_clock.checked_add(left) });

    shared.protection.protect(&mut link).map_err(Failure::Broken)?;
    let mut connection = Connection::new(stream, link);
    match connection.handshake().await {
        Ok(()) => Ok(Secured { connection, identity, expiry }),
        Err(failure @ Failure::Link(LinkError::KeyUnknown)) => {
            Err(Failed { failure, leftover: Leftover::Closing(connection.into_stream()) })
        }
        Err(failure) => Err(failure.into()),
    }
}

/// Ends the connection's lease with the peer's certificate.
fn limit_lease(open: &OpenExchange, secured: &Secured) {
    let Some(Expiry { by_node_clock, by_wall_clock }) = secured.expiry else { return };
    open.shared.read(|node, _| open.control.shorten_lease(by_node_clock, Credentials::Withdrawn, node.config()));
    if let Some(end) = by_wall_clock {
        open.control.certificate_end.get_or_init(|| end);
    }
}

async fn receive(open: &OpenExchange, secured: &mut Secured) -> Result<Bytes, Failure> {
    secured.connection.receive(&open.shared.counters, &open.traffic).await.inspect_err(|failure| {
        if let Failure::Link(LinkError::Frame(FrameError::TooLong { .. })) = failure {
            open.shared.with_node(|node, now| node.handle_too_long(now, open.exchange));
        }
    })
}

/// Counts and logs a rejected packet.
pub(super) fn note_rejected(open: &OpenExchange, reason: &Rejected) {
    let peer = &open.address;
    open.shared.counters.packets_rejected.increment();
    match reason {
        // Reaching itself is normal for a node whose seed name resolves to all members.
        Rejected::OwnPacket => debug!(%peer, %reason, "packet rejected"),
        _ if open.should_log(reason) => warn!(%peer, %reason, "packet rejected"),
        _ => debug!(%peer, %reason, "packet rejected"),
    }
}

/// Closes the sending side of a connection whose last packet is written.
pub(super) async fn finish(shared: &Shared, connection: Connection, rejected: Option<Rejected>) -> Finished {
    let stream = connection.finish().await;
    let leftover = if shared.protection.has_close_notify() { Leftover::Closing(stream) } else { Leftover::Nothing };
    Finished { rejected, leftover }
}

/// Passes each packet to the node and sends its replies, until the node ends the exchange. `opening` is the first packet,
/// if it has been read.
pub(super) async fn run_exchange(
    open: &OpenExchange,
    mut secured: Secured,
    mut opening: Option<Bytes>,
) -> Result<Finished, Failed> {
    let shared = &*open.shared;
    let exchange = open.exchange;
    let via = if open.direction == Direction::Dialled { Via::Dialled(exchange) } else { Via::Accepted(exchange) };

    loop {
        let packet = match opening.take() {
            Some(packet) => packet,
            None => receive(open, &mut secured).await?,
        };

        let (reply, keeping) = shared.with_node(|node, now| {
            // The core may have aborted the exchange since this task last looked, and would then reject a valid packet.
            if let Some(abort) = open.control.abort() {
                return Err(open.aborted(abort));
            }
            // A peer that always has its next packet ready never lets this task wait.
            if open.control.lease().has_ended(now, false) {
                return Err(Failure::Withdrawn);
            }
            let reply = node.handle_packet(now, via, &packet, &secured.identity);
            Ok((reply, node.keeping(exchange)))
        })?;

        if let Some(reason) = &reply.rejected {
            note_rejected(open, reason);
        }

        secured.connection.reply(&shared.counters, &open.traffic, &reply, keeping).await?;

        let phase = secured.connection.link().phase();
        if phase == LinkPhase::Finished {
            return Ok(finish(shared, secured.connection, reply.rejected).await);
        }
        if phase == LinkPhase::Idle {
            open.is_kept.store(true, Ordering::Relaxed);
            return Ok(Finished { rejected: None, leftover: Leftover::Kept(Box::new(secured)) });
        }
    }
}
