//! Drives an endpoint on the simulated sockets, as the README of tidings-core tells users to.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use futures_io::{AsyncRead, AsyncWrite};
use tidings_core::{Address, ConnectionId, Endpoint, Outcome, Output};
use tidings_driver::DatagramSocket;

use crate::campaigns::users::handle::now;
use crate::campaigns::users::millis;
use crate::runtime::{Listener, Runtime, Simulated, Stream};

pub(super) struct Sockets {
    address: SocketAddr,
    listener: Listener,
    udp: Box<dyn DatagramSocket>,
    connections: BTreeMap<ConnectionId, Connection>,
    /// Selects the address for the next dial of a host name.
    turn: usize,
    buffer: Vec<u8>,
}

enum Connection {
    Dialling(Pin<Box<dyn Future<Output = io::Result<Stream>>>>),
    Open { stream: Stream, unwritten: Bytes, is_at_end: bool },
}

impl Sockets {
    pub(super) async fn bind(address: SocketAddr, turn: usize) -> io::Result<Sockets> {
        let listener = Simulated::bind(address).await?;
        let udp = Simulated::bind_datagrams(address).await?;
        Ok(Sockets { address, listener, udp, connections: BTreeMap::new(), turn, buffer: vec![0; 65_536] })
    }

    /// Gives each socket one turn. Returns whether any had something for the endpoint.
    pub(super) fn serve(&mut self, context: &mut Context<'_>, endpoint: &mut Endpoint) -> bool {
        let mut has_served = false;
        if let Poll::Ready(Ok((stream, from))) = pin!(Simulated::accept(&self.listener)).poll(context) {
            has_served = true;
            self.connections.extend(endpoint.accept(now(), from).map(|id| (id, Connection::open(stream))));
        }

        if let Poll::Ready(Ok((length, from))) = self.udp.poll_receive(context, &mut self.buffer) {
            has_served = true;
            endpoint.handle_datagram(now(), from, &mut self.buffer[..length]);
        }

        self.connections.retain(|id, connection| {
            let Poll::Ready(result) = connection.poll(context, *id, endpoint, &mut self.buffer) else { return true };
            has_served = true;
            result.inspect_err(|error| endpoint.handle_failed(now(), *id, Outcome::from_io_error(error))).is_ok()
        });
        has_served
    }

    /// Carries out an output that concerns the sockets.
    pub(super) fn carry_out(&mut self, context: &mut Context<'_>, output: Output) {
        match output {
            Output::Datagram { to, bytes } => {
                let _ = self.udp.send(&bytes, to.to_socket_addr().expect("members advertise IP addresses"));
            }
            Output::Connect { connection, to, .. } => {
                self.turn += usize::from(to.to_socket_addr().is_none());
                self.connections.insert(connection, Connection::Dialling(Box::pin(dial(self.address, to, self.turn))));
            }
            Output::Write { connection, bytes } => {
                if let Some(Connection::Open { unwritten, .. }) = self.connections.get_mut(&connection) {
                    *unwritten = bytes;
                }
            }
            Output::Finish { connection } => {
                if let Some(Connection::Open { stream, .. }) = self.connections.get_mut(&connection) {
                    let _ = Pin::new(stream).poll_close(context);
                }
            }
            Output::Close { connection } => drop(self.connections.remove(&connection)),
            _ => {}
        }
    }
}

impl Connection {
    fn open(stream: Stream) -> Connection {
        Connection::Open { stream, unwritten: Bytes::new(), is_at_end: false }
    }

    /// Completes the dial, writes or reads, whichever is possible first.
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        id: ConnectionId,
        endpoint: &mut Endpoint,
        buffer: &mut [u8],
    ) -> Poll<io::Result<()>> {
        match self {
            Connection::Dialling(dial) => {
                *self = Connection::open(ready!(dial.as_mut().poll(context))?);
                endpoint.handle_connected(now(), id);
            }
            Connection::Open { stream, unwritten, is_at_end } => {
                if !unwritten.is_empty()
                    && let Poll::Ready(count) = Pin::new(&mut *stream).poll_write(context, unwritten)
                {
                    unwritten.advance(count?);
                    if unwritten.is_empty() {
                        endpoint.handle_written(now(), id);
                    }
                } else if *is_at_end {
                    return Poll::Pending;
                } else {
                    let count = ready!(Pin::new(stream).poll_read(context, buffer))?;
                    *is_at_end = count == 0;
                    endpoint.handle_read(now(), id, &buffer[..count]);
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Connects to `to`. A name leads to the node's `own` address only if it has no other.
async fn dial(own: SocketAddr, to: Address, turn: usize) -> io::Result<Stream> {
    let mut addresses = match to.to_socket_addr() {
        Some(address) => vec![address],
        None => Simulated::resolve(to.host(), to.port()).await?,
    };
    addresses.retain(|address| *address != own);
    if addresses.len() <= 1 {
        return Simulated::connect(addresses.pop().unwrap_or(own)).await;
    }

    // A prime step visits all addresses, but not one neighbour after the other.
    let attempts = (0..).zip(0..addresses.len()).map(|(delays, step)| {
        let address = addresses[(turn + step * 97) % addresses.len()];
        Box::pin(async move {
            Simulated::sleep(millis(150 * delays)).await;
            Simulated::connect(address).await
        })
    });
    let mut attempts = Vec::from_iter(attempts);
    poll_fn(|context| {
        attempts.iter_mut().map(|it| it.as_mut().poll(context)).find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}
