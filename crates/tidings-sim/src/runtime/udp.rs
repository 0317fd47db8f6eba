//! Simulates UDP: each datagram arrives on its own, late, twice or not at all.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use tidings_driver::DatagramSocket;

use super::engine::{self, Carrier, Engine, SimEvent, Waiting};
use crate::net::Delivery;

/// The size of the IP and UDP headers.
const HEADERS: usize = 28;
/// The maximum number of unread datagrams per socket.
const BACKLOG: usize = 256;

/// The engine's state of a bound UDP socket.
pub(super) struct Bound {
    address: SocketAddr,
    unread: VecDeque<(Bytes, SocketAddr)>,
    waiting: Waiting,
}

/// A datagram on its way.
#[derive(Clone, Debug)]
pub(super) struct Datagram {
    hosts: [usize; 2],
    from: SocketAddr,
    to: SocketAddr,
    bytes: Bytes,
}

/// A handle to a UDP socket. Dropping it frees the port.
pub(super) struct Socket(u64);

impl Socket {
    pub(super) fn bind(address: SocketAddr) -> io::Result<Socket> {
        engine::with(|engine| engine.bind_datagrams(address)).unwrap_or_else(|| Err(engine::outside())).map(Socket)
    }
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        match engine::with(|engine| engine.receive_datagram(self.0, context.waker())) {
            Some(Some((bytes, from))) => {
                let length = bytes.len().min(buffer.len());
                buffer[..length].copy_from_slice(&bytes[..length]);
                Poll::Ready(Ok((length, from)))
            }
            Some(None) => Poll::Pending,
            None => Poll::Ready(Err(engine::outside())),
        }
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        let bytes = Bytes::copy_from_slice(datagram);
        engine::with(|engine| engine.send_datagram(self.0, bytes, to)).ok_or_else(engine::outside)
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        engine::with(|engine| engine.free_datagrams(self.0));
    }
}

impl Engine {
    fn bind_datagrams(&mut self, mut address: SocketAddr) -> io::Result<u64> {
        let id = self.next_id();
        if address.port() == 0 {
            address.set_port(self.hosts[self.host].next_port());
        }
        let sockets = &mut self.hosts[self.host].sockets;
        if sockets.values().any(|other| other.address.port() == address.port()) {
            return Err(ErrorKind::AddrInUse.into());
        }
        sockets.insert(id, Bound { address, unread: VecDeque::new(), waiting: Waiting::default() });
        Ok(id)
    }

    fn bound(&mut self, socket: u64) -> Option<(usize, &mut Bound)> {
        let mut hosts = self.hosts.iter_mut().enumerate();
        hosts.find_map(|(number, host)| Some((number, host.sockets.get_mut(&socket)?)))
    }

    fn free_datagrams(&mut self, socket: u64) {
        for host in &mut self.hosts {
            if let Some(mut bound) = host.sockets.remove(&socket) {
                bound.waiting.wake(&mut self.woken);
            }
        }
    }

    fn receive_datagram(&mut self, socket: u64, waker: &Waker) -> Option<(Bytes, SocketAddr)> {
        let (_, bound) = self.bound(socket)?;
        let first = bound.unread.pop_front();
        if first.is_none() {
            bound.waiting.add(waker);
        }
        first
    }

    fn send_datagram(&mut self, socket: u64, bytes: Bytes, to: SocketAddr) {
        let Some((sender, bound)) = self.bound(socket) else { return };
        let mut from = bound.address;
        let receiver = if to.ip().is_loopback() { Some(sender) } else { self.host_with(to.ip()) };
        let Some(receiver) = receiver else { return };
        if from.ip().is_unspecified() {
            let own = if to.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { self.hosts[sender].ip };
            from.set_ip(IpAddr::V4(own));
        }
        let fate = self.carry(Carrier::Udp, sender, receiver, HEADERS + bytes.len());
        let Delivery::Arrives { at, again } = fate else { return };
        let datagram = Datagram { hosts: [sender, receiver], from, to, bytes };
        for at in [Some(at), again].into_iter().flatten() {
            self.flights += 1;
            self.queue.push(at, SimEvent::Datagram(datagram.clone()));
        }
    }

    pub(super) fn deliver(&mut self, Datagram { hosts, from, to, bytes }: Datagram) {
        self.flights -= 1;
        self.note(b'U', hosts, &bytes);
        let mut sockets = self.hosts[hosts[1]].sockets.values_mut();
        let takes = |bound: &&mut Bound| {
            let ip = bound.address.ip();
            bound.address.port() == to.port() && (ip == to.ip() || ip.is_unspecified())
        };
        if let Some(bound) = sockets.find(takes).filter(|bound| bound.unread.len() < BACKLOG) {
            bound.unread.push_back((bytes, from));
            bound.waiting.wake(&mut self.woken);
        }
    }
}
