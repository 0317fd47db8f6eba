//! The steps of one exchange: the connection, the handshakes, and the packets.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::{Credentials, Handshake, Link, LinkPhase, NodeIo, Transmit, Via};
use tidings_core::wire::frame::FrameError;
use tidings_core::{LinkError, Node, Outcome, Rejected};
use tracing::{debug, warn};

use super::connect::connect;
use super::kept::Secured;
use super::open::OpenExchange;
use crate::error::failure::Failure;
use crate::network::NetworkStream;
use crate::network::stream::{Established, Stream};
use crate::runtime::Runtime;
use crate::stats::history::Direction;
use crate::transport::connection::Connection;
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

    let secured = secure::<R>(open, shared.protection.connect(stream, transmit), Link::dialled(shared.max_frame)).await;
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

    let secured = secure::<R>(open, shared.protection.accept(stream), Link::accepted(shared.max_frame)).await?;
    run_exchange(open, secured, None).await
}

/// Runs `handshake`, then that of `link`. If TLS or the encryption key refuses the peer, its stream is left over,
/// so that it can read the refusal.
async fn secure<R: Runtime>(
    open: &OpenExchange,
    handshake: impl Future<Output = Result<Established, (Failure, Option<Stream>)>>,
    mut link: Link,
) -> Result<Secured, Failed> {
    let shared = &*open.shared;
    let (began, began_by_wall_clock) = (shared.clock.now(), R::wall_clock());
    let Established { stream, identity, valid_for } = match handshake.await {
        Ok(established) => established,
        Err((failure @ Failure::Tls(_), Some(stream))) => {
            return Err(Failed { failure, leftover: Leftover::Closing(stream) });
        }
        Err((failure, _)) => return Err(failure.into()),
    };

    if let Some(left) = valid_for {
        shared.read(|node, _| open.control.shorten_lease(began + left, Credentials::Withdrawn, node.config()));
        if let Some(end) = began_by_wall_clock.checked_add(left) {
            open.control.certificate_end.get_or_init(|| end);
        }
    }

    shared.protection.protect(&mut link).map_err(Failure::Broken)?;
    let mut connection = Connection::new(stream, link);
    match connection.handshake().await {
        Ok(()) => Ok(Secured { connection, identity }),
        Err(failure @ Failure::Link(LinkError::KeyUnknown)) => {
            Err(Failed { failure, leftover: Leftover::Closing(connection.into_stream()) })
        }
        Err(failure) => Err(failure.into()),
    }
}

/// Passes each packet to the node and sends its replies, until the node ends the exchange. `opening` is the first packet,
/// if it has been read.
pub(super) async fn run_exchange(
    open: &OpenExchange,
    mut secured: Secured,
    mut opening: Option<Bytes>,
) -> Result<Finished, Failed> {
    let shared = &*open.shared;
    let peer = &open.address;
    let exchange = open.exchange;
    let via = if open.direction == Direction::Dialled { Via::Dialled(exchange) } else { Via::Accepted(exchange) };

    loop {
        let packet = match opening.take() {
            Some(packet) => packet,
            None => secured.connection.receive(&shared.counters, &open.traffic).await.inspect_err(|failure| {
                if let Failure::Link(LinkError::Frame(FrameError::TooLong { .. })) = failure {
                    shared.with_node(|node, now| node.handle_too_long(now, exchange));
                }
            })?,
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
            shared.counters.packets_rejected.increment();
            match reason {
                // Reaching itself is normal for a node whose seed name resolves to all members.
                Rejected::OwnPacket => debug!(%peer, %reason, "packet rejected"),
                _ if open.should_log(reason) => warn!(%peer, %reason, "packet rejected"),
                _ => debug!(%peer, %reason, "packet rejected"),
            }
        }

        secured.connection.reply(&shared.counters, &open.traffic, &reply, keeping).await?;

        let phase = secured.connection.link().phase();
        if phase == LinkPhase::Finished {
            let stream = secured.connection.finish().await;
            let leftover =
                if shared.protection.has_close_notify() { Leftover::Closing(stream) } else { Leftover::Nothing };
            return Ok(Finished { rejected: reply.rejected, leftover });
        }
        if phase == LinkPhase::Idle {
            open.is_kept.store(true, Ordering::Relaxed);
            return Ok(Finished { rejected: None, leftover: Leftover::Kept(Box::new(secured)) });
        }
    }
}
