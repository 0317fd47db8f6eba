//! Adapts the UDP socket of async-io, on which async-std runs, to the driver's trait.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::task::{Context, Poll, ready};

use async_io::Async;
use tidings_driver::DatagramSocket;

struct Socket(Async<UdpSocket>);

pub(crate) fn bind(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
    Ok(Box::new(Socket(Async::<UdpSocket>::bind(address)?)))
}

pub(crate) fn adopt(socket: UdpSocket) -> io::Result<Box<dyn DatagramSocket>> {
    Ok(Box::new(Socket(Async::new(socket)?)))
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        loop {
            match self.0.get_ref().recv_from(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(self.0.poll_readable(context))?,
                received => return Poll::Ready(received),
            }
        }
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.0.get_ref().send_to(datagram, to).map(drop)
    }
}
