//! The UDP socket, which has a task of its own.

use core::net::SocketAddrV4;

use embassy_futures::select::{Either, select};
use embassy_net::Stack;
use embassy_net::udp::{PacketMetadata, UdpSocket};
use embassy_sync::blocking_mutex::raw::NoopRawMutex;
use embassy_sync::channel::Channel;
use embassy_time::{Duration, with_timeout};
use tidings_core::Bytes;

use super::{Driver, PORT, socket_addr};

/// Longer datagrams are lost, so no member's `max_datagram_bytes` may exceed this.
const MAX_DATAGRAM_BYTES: usize = 1_472;

/// How long a datagram may wait for its host to answer ARP.
const SEND_TIMEOUT: Duration = Duration::from_millis(20);

/// The datagrams that wait to be sent.
pub(super) type Outbox = Channel<NoopRawMutex, (SocketAddrV4, Bytes), 16>;

#[embassy_executor::task]
pub(super) async fn run(stack: Stack<'static>, driver: &'static Driver) {
    let (mut incoming_heads, mut incoming) = ([PacketMetadata::EMPTY; 16], [0; 4_096]);
    let (mut outgoing_heads, mut outgoing) = ([PacketMetadata::EMPTY; 1], [0; MAX_DATAGRAM_BYTES]);
    loop {
        let mut socket = UdpSocket::new(stack, &mut incoming_heads, &mut incoming, &mut outgoing_heads, &mut outgoing);
        socket.bind(PORT).expect("the socket is new");
        serve(driver, &mut socket).await;
    }
}

/// Receives and sends, until the socket must be replaced. The stack never gives up on a host that does not answer ARP, so
/// one datagram for a host that is down would hold up all later ones.
async fn serve(driver: &Driver, socket: &mut UdpSocket<'_>) {
    let mut buffer = [0; MAX_DATAGRAM_BYTES];
    let mut is_stuck = false;
    while !is_stuck || socket.may_recv() {
        match select(socket.recv_from(&mut buffer), driver.outbox.receive()).await {
            Either::First(Ok((len, from))) => {
                let from = socket_addr(from.endpoint);
                driver.call(|endpoint, now| endpoint.handle_datagram(now, from, &mut buffer[..len]));
            }
            Either::First(Err(_)) => {}
            Either::Second((to, bytes)) => {
                _ = socket.send_to(&bytes, to).await;
                is_stuck = with_timeout(SEND_TIMEOUT, socket.flush()).await.is_err();
            }
        }
    }
}
