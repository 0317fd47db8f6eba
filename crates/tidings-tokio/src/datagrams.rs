//! Adapts tokio's UDP socket to the driver's trait.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use tidings_driver::DatagramSocket;
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;

struct Socket(UdpSocket);

pub(crate) async fn bind(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
    prepared(UdpSocket::bind(address).await?).await
}

pub(crate) async fn adopt(socket: std::net::UdpSocket) -> io::Result<Box<dyn DatagramSocket>> {
    prepared(UdpSocket::from_std(socket)?).await
}

async fn prepared(socket: UdpSocket) -> io::Result<Box<dyn DatagramSocket>> {
    // `try_send_to` fails until tokio has seen the socket become writable.
    socket.writable().await?;
    Ok(Box::new(Socket(socket)))
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut buffer = ReadBuf::new(buffer);
        let from = ready!(self.0.poll_recv_from(context, &mut buffer))?;
        Poll::Ready(Ok((buffer.filled().len(), from)))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.0.try_send_to(datagram, to).map(drop)
    }
}
