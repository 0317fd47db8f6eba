//! Carries the node's datagrams between a UDP socket and the core.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures_lite::future::yield_now;
use tidings_core::Recipient;
use tidings_core::internal::{DATAGRAM_INTERVAL, Datagram, NodeIo};
use tracing::{debug, warn};

use crate::node::Shared;
use crate::runtime::Runtime;
use crate::transport::port::Port;

/// The size of the receive buffer, which fits any UDP datagram, whatever size the peers have configured.
const RECEIVE_BUFFER_BYTES: usize = 1 << 16;
/// The maximum number of datagrams received per [`SLICE`]. Further ones wait in the system's buffer or are lost.
const MAX_DATAGRAMS_PER_SLICE: u32 = 100;
const SLICE: Duration = DATAGRAM_INTERVAL.saturating_mul(MAX_DATAGRAMS_PER_SLICE);
/// The task yields after this many waiting datagrams. On a multi-threaded runtime, a yield wakes another thread, which
/// would cost more than handling a few answers that arrive together.
const MAX_BURST: u32 = 4;
/// The pause after a receive error that affects the whole socket.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// Windows reports these for an earlier datagram that has outlived its TTL, and for one that is longer than the buffer.
const WSAENETRESET: i32 = 10_052;
const WSAEMSGSIZE: i32 = 10_040;

/// Returns whether a receive error concerns a single datagram, so that the socket can be read again at once. Some
/// systems use such errors to report that an earlier datagram was not delivered.
fn concerns_one_datagram(error: &io::Error, is_windows: bool) -> bool {
    use io::ErrorKind::{ConnectionRefused, ConnectionReset, HostUnreachable, NetworkUnreachable};
    matches!(error.kind(), ConnectionReset | ConnectionRefused | HostUnreachable | NetworkUnreachable)
        || (is_windows && matches!(error.raw_os_error(), Some(WSAENETRESET | WSAEMSGSIZE)))
}

/// The gossip loop's access to the UDP socket. The loop sends and receives directly, because on a multi-threaded
/// runtime a wake-up from another task would cost more than the exchange.
pub(crate) struct Carrier<'a> {
    shared: &'a Shared,
    port: &'a Port,
    incoming: Vec<u8>,
    outgoing: Vec<u8>,
    /// The number of datagrams received in the time slice that lasts until `slice_ends`.
    received: u32,
    slice_ends: Instant,
    /// The number of datagrams that were ready at once since the task last waited or yielded.
    burst: u32,
}

impl<'a> Carrier<'a> {
    pub(crate) fn new<R: Runtime>(shared: &'a Shared, port: &'a Port) -> Carrier<'a> {
        let (incoming, outgoing) = (Vec::new(), Vec::new());
        Carrier { shared, port, incoming, outgoing, received: 0, slice_ends: R::now() + SLICE, burst: 0 }
    }

    /// Sends a datagram. A failure is only counted and logged, because the core retries over a connection.
    pub(crate) fn send<R: Runtime>(&mut self, Datagram { to, payload, .. }: Datagram) {
        let counters = &self.shared.counters;
        match self.try_send::<R>(&to, &payload) {
            Ok(()) => {
                counters.datagrams_sent.increment();
                counters.bytes_sent.add(payload.len() as u64);
            }
            Err(error) => {
                counters.datagrams_unsent.increment();
                debug!(to = %to, %error, "datagram not sent");
            }
        }
    }

    fn try_send<R: Runtime>(&mut self, to: &Recipient, payload: &[u8]) -> io::Result<()> {
        let to = match to {
            Recipient::Node(address) => self.shared.names.known_address::<R>(address),
            Recipient::Source(address) => Some(*address),
        };
        let to = to.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "the host name is not resolved yet"))?;
        self.shared.protection.seal(payload, &mut self.outgoing)?;
        let sent = self.port.with_udp(|socket| socket.send(&self.outgoing, as_on(self.shared.local_addr, to)));
        sent.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }

    /// Waits for a datagram, and returns its length and source. Without a UDP socket, waits forever. Cancel-safe.
    pub(crate) async fn receive<R: Runtime>(&mut self) -> (usize, SocketAddr) {
        loop {
            if self.received >= MAX_DATAGRAMS_PER_SLICE {
                R::sleep_until(self.slice_ends).await;
                self.slice_ends = R::now() + SLICE;
                self.received = 0;
            }

            // During a flood the socket is always ready, so yield to let other tasks run.
            if self.burst >= MAX_BURST {
                self.burst = 0;
                yield_now().await;
            }

            let mut polls = 0_u64;
            let next = poll_fn(|context| {
                polls += 1;
                let polled = self.port.with_udp(|socket| {
                    // A node without a UDP socket needs no buffer.
                    if self.incoming.is_empty() {
                        self.incoming = vec![0; RECEIVE_BUFFER_BYTES];
                    }
                    socket.poll_receive(context, &mut self.incoming)
                });
                polled.unwrap_or(Poll::Pending)
            });
            let next = next.await;
            self.received += 1;
            self.burst = if polls == 1 { self.burst + 1 } else { 0 };

            match next {
                Ok(received) => return received,
                Err(error) if concerns_one_datagram(&error, cfg!(windows)) => {}
                Err(error) => {
                    warn!(error = %error, "cannot receive datagrams; trying again after a pause");
                    self.slice_ends = R::now() + ERROR_PAUSE;
                    self.received = MAX_DATAGRAMS_PER_SLICE;
                }
            }
        }
    }

    /// Decrypts the last received datagram and passes it to the core. Drops it if no accepted key decrypts it.
    pub(crate) fn deliver(&mut self, length: usize, from: SocketAddr) {
        let shared = self.shared;
        let Some(payload) = shared.protection.open(&mut self.incoming[..length]) else {
            shared.counters.datagrams_refused.increment();
            return;
        };
        shared.counters.bytes_received.add(payload.len() as u64);
        let from = SocketAddr::new(from.ip().to_canonical(), from.port());
        if let Some(reason) = shared.with_node(|node, now| node.handle_datagram(now, from, payload)) {
            shared.counters.packets_rejected.increment();
            debug!(from = %from, %reason, "packet rejected");
        }
    }
}

/// Converts `to` for a socket that is bound to `local`: an IPv6 socket needs an IPv4 destination in IPv4-mapped form.
fn as_on(local: SocketAddr, to: SocketAddr) -> SocketAddr {
    match (local, to) {
        (SocketAddr::V6(_), SocketAddr::V4(v4)) => SocketAddr::from((v4.ip().to_ipv6_mapped(), v4.port())),
        _ => to,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_about_one_datagram_does_not_pause_the_socket() {
        for code in [WSAENETRESET, WSAEMSGSIZE] {
            assert!(concerns_one_datagram(&io::Error::from_raw_os_error(code), true));
        }
        for kind in [io::ErrorKind::ConnectionReset, io::ErrorKind::ConnectionRefused, io::ErrorKind::HostUnreachable] {
            assert!(concerns_one_datagram(&kind.into(), false));
        }
        assert!(!concerns_one_datagram(&io::ErrorKind::OutOfMemory.into(), true));
    }
}
