//! Connects an `Endpoint` to embassy's clock and to the sockets of embassy-net.
//!
//! All tasks run on one executor, so each calls the endpoint itself. Only [`Driver::run`] takes its outputs.

mod tcp;
mod udp;

use core::cell::RefCell;
use core::net::SocketAddr;

use embassy_executor::Spawner;
use embassy_futures::select::select;
use embassy_net::{IpAddress, IpEndpoint, Stack};
use embassy_sync::blocking_mutex::raw::NoopRawMutex;
use embassy_time::Timer;
use tidings_core::{Endpoint, Event, Instant, Node, Outcome, Output};

use crate::board::say;
use tcp::Sockets;
use udp::Outbox;

type Signal<T> = embassy_sync::signal::Signal<NoopRawMutex, T>;

/// The port for TCP and UDP.
pub(crate) const PORT: u16 = 7000;

/// The number of sockets, with the one for UDP.
pub(crate) const SOCKETS: usize = tcp::SOCKETS + 1;

pub(crate) fn now() -> Instant {
    Instant::from_nanos(embassy_time::Instant::now().as_micros() * 1_000)
}

pub(crate) struct Driver {
    endpoint: RefCell<Endpoint>,
    was_called: Signal<()>,
    sockets: Sockets,
    outbox: Outbox,
}

impl Driver {
    pub(crate) fn new(endpoint: Endpoint) -> Driver {
        Driver {
            endpoint: RefCell::new(endpoint),
            was_called: Signal::new(),
            sockets: Sockets::default(),
            outbox: Outbox::new(),
        }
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
        spawner.spawn(udp::run(stack, self).expect("the task is not running yet"));

        loop {
            self.call(Endpoint::handle_timeout);
            while let Some(output) = self.call(Endpoint::poll_output) {
                self.carry_out(output, &on_event);
            }
            self.was_called.reset();

            // Round up, or the timer would fire just before the deadline.
            let due = self.endpoint.borrow().poll_timeout().as_nanos().div_ceil(1_000);
            select(self.was_called.wait(), Timer::at(embassy_time::Instant::from_micros(due))).await;
        }
    }

    fn carry_out(&self, output: Output, on_event: impl Fn(Event)) {
        match output {
            Output::Datagram { to, bytes } => {
                if let Some(SocketAddr::V4(to)) = to.to_socket_addr() {
                    // A datagram that does not fit is dropped.
                    _ = self.outbox.try_send((to, bytes));
                }
            }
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

fn socket_addr(IpEndpoint { addr: IpAddress::Ipv4(ip), port }: IpEndpoint) -> SocketAddr {
    (ip, port).into()
}
