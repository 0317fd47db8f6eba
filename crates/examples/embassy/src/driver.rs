//! Connects an `Endpoint` to embassy's clock and to the sockets of embassy-net.
//!
//! All tasks run on one executor, so each calls the endpoint itself. Only [`Driver::run`] takes its outputs.

mod tcp;

use core::cell::RefCell;
use core::net::SocketAddr;

use embassy_executor::Spawner;
use embassy_futures::select::{Either3, select3};
use embassy_net::udp::{PacketMetadata, UdpSocket};
use embassy_net::{IpAddress, IpEndpoint, Stack};
use embassy_sync::blocking_mutex::raw::NoopRawMutex;
use embassy_time::{Duration, Timer, with_timeout};
use tidings_core::{Endpoint, Event, Instant, Node, Outcome, Output};

use crate::board::say;
use tcp::Sockets;

type Signal<T> = embassy_sync::signal::Signal<NoopRawMutex, T>;

/// The port for TCP and UDP.
pub(crate) const PORT: u16 = 7000;

/// The number of sockets, with the one for UDP.
pub(crate) const SOCKETS: usize = tcp::SOCKETS + 1;

/// Longer datagrams are lost, so no member's `max_datagram_bytes` may exceed this.
const MAX_DATAGRAM_BYTES: usize = 1_472;

/// How long a datagram may wait for room in the socket.
const SEND_TIMEOUT: Duration = Duration::from_millis(20);

pub(crate) fn now() -> Instant {
    Instant::from_nanos(embassy_time::Instant::now().as_micros() * 1_000)
}

pub(crate) struct Driver {
    endpoint: RefCell<Endpoint>,
    was_called: Signal<()>,
    sockets: Sockets,
}

impl Driver {
    pub(crate) fn new(endpoint: Endpoint) -> Driver {
        Driver { endpoint: RefCell::new(endpoint), was_called: Signal::new(), sockets: Sockets::default() }
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Node) -> T) -> T {
        read(self.endpoint.borrow().node())
    }

    /// Gives the endpoint an input or a command. That may cause outputs or an earlier deadline, so it wakes the loop.
    pub(crate) fn call<T>(&self, input: impl FnOnce(&mut Endpoint, Instant) -> T) -> T {
        self.was_called.signal(());
        input(&mut self.endpoint.borrow_mut(), now())
    }

    /// Runs the endpoint, and passes its events to `on_event`, which must not block.
    pub(crate) async fn run(&'static self, spawner: Spawner, stack: Stack<'static>, on_event: impl Fn(Event)) -> ! {
        tcp::spawn_tasks(spawner, stack, self);

        let (mut incoming_heads, mut incoming) = ([PacketMetadata::EMPTY; 16], [0; 4_096]);
        let (mut outgoing_heads, mut outgoing) = ([PacketMetadata::EMPTY; 16], [0; 4_096]);
        let mut udp = UdpSocket::new(stack, &mut incoming_heads, &mut incoming, &mut outgoing_heads, &mut outgoing);
        udp.bind(PORT).expect("the socket is new");

        let mut datagram = [0; MAX_DATAGRAM_BYTES];
        loop {
            self.call(Endpoint::handle_timeout);
            while let Some(output) = self.call(Endpoint::poll_output) {
                self.carry_out(output, &mut udp, &on_event).await;
            }
            self.was_called.reset();

            // Round up, or the timer would fire just before the deadline.
            let due = self.endpoint.borrow().poll_timeout().as_nanos().div_ceil(1_000);
            let timer = Timer::at(embassy_time::Instant::from_micros(due));
            let woken = select3(udp.recv_from(&mut datagram), self.was_called.wait(), timer).await;
            if let Either3::First(Ok((len, from))) = woken {
                let from = socket_addr(from.endpoint);
                self.call(|endpoint, now| endpoint.handle_datagram(now, from, &mut datagram[..len]));
            }
        }
    }

    async fn carry_out(&self, output: Output, udp: &mut UdpSocket<'_>, on_event: impl Fn(Event)) {
        match output {
            Output::Datagram { to, bytes } => send(udp, to.to_socket_addr(), &bytes).await,
            Output::Connect { connection, to, .. } => {
                let dialled = match to.to_socket_addr() {
                    Some(SocketAddr::V4(to)) => self.sockets.dial(connection, to),
                    Some(SocketAddr::V6(_)) => Err(Outcome::Unreachable),
                    None => Err(Outcome::Unresolved),
                };
                if let Err(outcome) = dialled {
                    self.call(|endpoint, now| endpoint.handle_failed(now, connection, outcome));
                }
            }
            Output::Write { connection, bytes } => self.sockets.write(connection, bytes),
            Output::Finish { connection } => self.sockets.finish(connection),
            Output::Close { connection } => self.sockets.close(connection),
            Output::Event(event) => on_event(event),
            Output::Warning { peer, reason } => say!("warning: {peer}: {reason}"),
            _ => {}
        }
    }
}

/// Sends a datagram, or drops it.
async fn send(udp: &mut UdpSocket<'_>, to: Option<SocketAddr>, bytes: &[u8]) {
    let Some(SocketAddr::V4(to)) = to else { return };
    if with_timeout(SEND_TIMEOUT, udp.send_to(bytes, to)).await.is_err() {
        // A datagram for a host that does not answer ARP holds up all later ones, until the socket is closed.
        udp.close();
        udp.bind(PORT).expect("the socket is closed");
    }
}

fn socket_addr(IpEndpoint { addr: IpAddress::Ipv4(ip), port }: IpEndpoint) -> SocketAddr {
    (ip, port).into()
}
