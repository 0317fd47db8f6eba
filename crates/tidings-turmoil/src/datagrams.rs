//! Adapts turmoil's UDP socket to the driver's trait.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use futures_lite::future::Boxed;
use tidings_driver::DatagramSocket;
use turmoil::net::UdpSocket;

struct Socket {
    socket: Arc<UdpSocket>,
    /// Turmoil's socket cannot be polled, so the wait for a datagram is kept between polls.
    readable: Mutex<Option<Boxed<io::Result<()>>>>,
}

pub(crate) async fn bind(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
    Ok(Box::new(Socket { socket: Arc::new(UdpSocket::bind(address).await?), readable: Mutex::new(None) }))
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut readable = self.readable.lock().unwrap_or_else(PoisonError::into_inner);
        let waiting = readable.get_or_insert_with(|| {
            let socket = Arc::clone(&self.socket);
            Box::pin(async move { socket.readable().await })
        });
        let result = ready!(waiting.as_mut().poll(context));
        *readable = None;
        Poll::Ready(result.and_then(|()| self.socket.try_recv_from(buffer)))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.socket.try_send_to(datagram, to).map(drop)
    }
}
