//! The task of one connection. It runs the [`steps`] of each exchange, and reports how that has ended through
//! [`OpenExchange`]. Then it keeps the connection for the next one, or closes it.

mod connect;
pub(crate) mod join;
pub(crate) mod kept;
mod open;
mod steps;
pub(crate) mod stream;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_lite::{AsyncReadExt, AsyncWriteExt, future};
use tidings_core::internal::LINGER;
use tidings_core::{Address, Outcome};
use tracing::{Instrument, debug_span, warn};

use self::kept::{IdleEvent, next_idle_event};
use self::open::{End, OpenExchange};
use self::steps::{Failed, Finished, Leftover, run_accepted, run_dialled, run_exchange, send_request};
use crate::error::failure::Failure;
use crate::network::NetworkStream;
use crate::network::stream::Stream;
use crate::node::{Dial, Shared};
use crate::runtime::Runtime;
use crate::runtime::deadline::by;
use crate::stats::history::Direction;

/// Opens an exchange for the node, in its own task.
pub(crate) fn dial<R: Runtime>(shared: &Arc<Shared>, Dial { transmit, control }: Dial) {
    let open = OpenExchange::new(shared, transmit.exchange, control, Direction::Dialled, transmit.to.clone());
    let span = debug_span!(parent: &shared.span, "exchange", direction = "outbound", peer = %transmit.to);
    let counted = shared.lifecycle.connections.add();

    let task = async move {
        let _counted = counted;
        let (end, leftover) = unless_aborted::<R>(&open, run_dialled::<R>(&open, &transmit)).await;

        if matches!(&end, End::Failed(failure) if failure.concerns_peer()) {
            open.shared.names.distrust(&transmit.to);
        }
        if open.is_connected.load(Ordering::Relaxed) {
            open.shared.unconnected.remove(&transmit.to);
        } else if matches!(end, End::Failed(Failure::LookupTimedOut | Failure::ConnectTimedOut | Failure::Superseded)) {
            // The core supersedes a transfer's dial as soon as it is late, so that dial never times out.
            open.shared.unconnected.insert(&transmit.to);
        }

        run_connection::<R>(open, end, leftover).await;
    };
    R::spawn(task.instrument(span));
}

/// Answers `peer` on `stream` in its own task, or closes the stream at once if the node is at a limit.
pub(crate) fn accept<R: Runtime>(shared: &Arc<Shared>, stream: NetworkStream, peer: SocketAddr) {
    let span = debug_span!(parent: &shared.span, "exchange", direction = "inbound", %peer);
    // On a socket of both IP versions an IPv4 peer has a mapped address; the limit for each peer means the real one.
    let from = peer.ip().to_canonical();
    let Some((exchange, control)) = shared.accept(from) else {
        shared.counters.accept_refused.increment();
        warn!(parent: &span, %peer, "connection refused: the limit on accepted exchanges is reached");
        return;
    };

    let open =
        OpenExchange::new(shared, exchange, control, Direction::Accepted, Address::new(from.to_string(), peer.port()));
    let counted = shared.lifecycle.connections.add();
    let task = async move {
        let _counted = counted;
        let (end, leftover) = unless_aborted::<R>(&open, run_accepted::<R>(&open, stream)).await;
        run_connection::<R>(open, end, leftover).await;
    };
    R::spawn(task.instrument(span));
}

/// Records the end of an exchange, then runs further exchanges on a kept connection until the connection closes.
async fn run_connection<R: Runtime>(mut open: OpenExchange, mut end: End, mut leftover: Leftover) {
    let shared = Arc::clone(&open.shared);
    let control = Arc::clone(&open.control);
    let exchange = open.exchange;
    let direction = open.direction;
    let address = open.address.clone();

    let last = loop {
        let mut secured = match leftover {
            Leftover::Kept(secured) => secured,
            Leftover::Closing(stream) if direction == Direction::Accepted => {
                // Stop lingering when the core aborts the exchange, because the connection then no longer counts
                // against the limit.
                let ended = async {
                    control.wait().await;
                };
                future::or(shared.lifecycle.cancelled.wait(), future::or(ended, linger::<R>(stream))).await;
                return open.close(end);
            }
            Leftover::Closing(stream) => {
                // Report the end before lingering, so that a slow close does not count against the peer's health.
                open.close(end);
                break stream;
            }
            Leftover::Nothing => return open.close(end),
        };
        open.close(end);

        let cancelled = async {
            shared.lifecycle.cancelled.wait().await;
            IdleEvent::Close(Outcome::Cancelled)
        };
        let event = future::or(cancelled, next_idle_event::<R>(&shared, &mut secured, &control)).await;
        let next = || OpenExchange::new(&shared, exchange, Arc::clone(&control), direction, address.clone());

        match event {
            IdleEvent::Outbound(transmit) => {
                open = next();
                open.is_connected.store(true, Ordering::Relaxed);
                (end, leftover) = unless_aborted::<R>(&open, send_request(&open, *secured, &transmit)).await;
                // The core repeats an unanswered request on a new connection, and only that attempt counts for the
                // peer's health.
                if matches!(end, End::Failed(_)) && open.traffic.received.get() == 0 {
                    end = End::Failed(Failure::Superseded);
                }
            }
            IdleEvent::Inbound(packet, traffic) => {
                open = next();
                open.traffic = traffic;
                (end, leftover) = unless_aborted::<R>(&open, run_exchange(&open, *secured, Some(packet))).await;
            }
            IdleEvent::Close(outcome) => {
                shared.close(exchange, outcome);
                if !shared.protection.has_close_notify() {
                    return;
                }
                break secured.connection.into_stream();
            }
        }
    };
    future::or(shared.lifecycle.cancelled.wait(), linger::<R>(last)).await;
}

/// Runs `exchange` until it ends, the core aborts it, its lease ends, or the node cancels all exchanges.
async fn unless_aborted<R: Runtime>(
    open: &OpenExchange,
    exchange: impl Future<Output = Result<Finished, Failed>>,
) -> (End, Leftover) {
    let cancelled = async {
        open.shared.lifecycle.cancelled.wait().await;
        (End::Cancelled, Leftover::Nothing)
    };
    let aborted = async { (End::Failed(open.aborted(open.control.wait().await)), Leftover::Nothing) };
    let withdrawn = async {
        open.control.wait_out_lease::<R>(&open.shared.clock, false).await;
        (End::Failed(Failure::Withdrawn), Leftover::Nothing)
    };
    let ended = async {
        match exchange.await {
            Ok(Finished { rejected, leftover }) => (rejected.map_or(End::Completed, End::Rejected), leftover),
            Err(Failed { failure, leftover }) => (End::Failed(failure), leftover),
        }
    };
    future::or(future::or(cancelled, aborted), future::or(withdrawn, ended)).await
}

/// Closes the sending side, and waits up to [`LINGER`] for the peer to close too. Dropping a connection with unread
/// incoming data would make the system reset it, which discards data that the peer has not read yet.
async fn linger<R: Runtime>(mut stream: Stream) {
    let drain = async {
        let mut rest = [0; 512];
        // The sending side may be closed already, which some streams, such as QUIC's, report as an error.
        let _ = stream.close().await;
        while let Ok(1..) = stream.read(&mut rest).await {}
    };
    by::<R, _>(R::now() + LINGER, drain).await;
}
