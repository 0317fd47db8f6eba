//! Carries the node's datagrams between a UDP socket and the core.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_lite::future::{or, yield_now};
use tidings_core::{Address, Carried, Datagram, Outcome, Recipient, Via};
use tracing::{debug, warn};

use crate::history::{Direction, ExchangeOutcome, RecentExchange};
use crate::runtime::{DatagramSocket, Runtime};
use crate::seeds::Dialled;
use crate::shared::Shared;

/// More than any datagram has, whatever size the peers have set.
const BUFFER: usize = 1 << 16;
/// At most so many datagrams are received in so long. The others wait in the system's buffer, or are lost, so that a flood
/// takes only a part of the processor's time.
const MOST: u32 = 100;
const SLICE: Duration = Duration::from_millis(10);
/// How long to wait after the system fails to receive.
const PAUSE: Duration = Duration::from_millis(100);

/// Sends and receives datagrams until the node is stopping, and then frees the port.
pub(crate) async fn carry<R: Runtime>(shared: &Shared, socket: Box<dyn DatagramSocket>) {
    or(shared.stopping.wait(), or(send::<R>(shared, &*socket), receive::<R>(shared, &*socket))).await;
}

async fn send<R: Runtime>(shared: &Shared, socket: &dyn DatagramSocket) {
    let mut bytes = Vec::new();
    loop {
        // Listening begins before the look, so that no wake-up falls between.
        let more = shared.datagrams_wait.listen();
        for Datagram { to, payload, .. } in shared.take_datagrams() {
            let counters = &shared.counters;
            match send_one::<R>(shared, socket, &to, &payload, &mut bytes) {
                Ok(()) => {
                    counters.datagrams_sent.increment();
                    counters.bytes_sent.add(payload.len() as u64);
                }
                // The core asks again over a connection.
                Err(error) => {
                    counters.datagrams_unsent.increment();
                    debug!(%to, %error, "datagram not sent");
                }
            }
        }
        more.await;
    }
}

fn send_one<R: Runtime>(
    shared: &Shared,
    socket: &dyn DatagramSocket,
    to: &Recipient,
    payload: &[u8],
    bytes: &mut Vec<u8>,
) -> io::Result<()> {
    let to = match to {
        Recipient::Node(address) => shared.names.known_address::<R>(address),
        Recipient::Source(address) => Some(*address),
    };
    let to = to.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the host name is not resolved yet"))?;
    shared.protection.seal(payload, bytes)?;
    socket.send(bytes, as_on(shared.local_addr, to))
}

/// `to` as a socket that is bound to `local` takes it: one of IPv6 sends to an IPv4 address in its IPv6 form.
fn as_on(local: SocketAddr, to: SocketAddr) -> SocketAddr {
    match (local, to) {
        (SocketAddr::V6(_), SocketAddr::V4(v4)) => SocketAddr::from((v4.ip().to_ipv6_mapped(), v4.port())),
        _ => to,
    }
}

async fn receive<R: Runtime>(shared: &Shared, socket: &dyn DatagramSocket) {
    let mut buffer = vec![0; BUFFER];
    let (mut slice_ends, mut received) = (R::now() + SLICE, 0);
    loop {
        match poll_fn(|context| socket.poll_receive(context, &mut buffer)).await {
            Ok((length, from)) => take(shared, from, &mut buffer[..length]),
            // Some systems report here that nobody listens where a datagram was sent.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {}
            Err(error) => {
                warn!(%error, "cannot receive datagrams; trying again after a pause");
                R::sleep(PAUSE).await;
            }
        }
        received += 1;
        if received < MOST {
            // A flood is always ready: the rounds get their turn all the same.
            yield_now().await;
        } else {
            R::sleep_until(slice_ends).await;
            (slice_ends, received) = (R::now() + SLICE, 0);
        }
    }
}

/// Hands a datagram to the core, if it is from a member.
fn take(shared: &Shared, from: SocketAddr, datagram: &mut [u8]) {
    let Some(payload) = shared.protection.open(datagram) else {
        shared.counters.datagrams_refused.increment();
        return;
    };
    shared.counters.bytes_received.add(payload.len() as u64);
    let from = SocketAddr::new(from.ip().to_canonical(), from.port());
    if let Some(reason) = shared.with_node(|node, now| node.handle_datagram(now, from, payload)) {
        shared.counters.packets_rejected.increment();
        debug!(%from, %reason, "packet rejected");
    }
}

/// Counts and remembers an exchange that datagrams have carried, as one over a connection.
pub(crate) fn note(shared: &Shared, carried: &Carried, is_seed: bool) {
    let (direction, opened) = match carried.via {
        Via::Dialled(_) => (Direction::Dialled, &shared.counters.dialled),
        Via::Accepted(_) => (Direction::Accepted, &shared.counters.accepted),
    };
    opened.increment();
    let address = match &carried.address {
        Recipient::Node(address) => address.clone(),
        Recipient::Source(from) => Address::new(from.ip().to_string(), from.port()),
    };
    if is_seed && carried.outcome == Outcome::Done {
        shared.note_seed(&address, Dialled::Answered);
    }
    shared.history.push(RecentExchange {
        sequence: 0,
        direction,
        address,
        peer: carried.peer.clone(),
        outcome: match carried.outcome {
            Outcome::Done => ExchangeOutcome::Completed,
            Outcome::Rejected => ExchangeOutcome::Rejected,
            Outcome::TimedOut => ExchangeOutcome::TimedOut,
            Outcome::Cancelled => ExchangeOutcome::Cancelled,
            _ => ExchangeOutcome::Failed,
        },
        failure: Some(carried.outcome).filter(|outcome| *outcome != Outcome::Done),
        ended: shared.clock.system_now(),
        duration: shared.clock.now().saturating_duration_since(carried.began),
        bytes_sent: carried.sent,
        bytes_received: carried.received,
    });
}
