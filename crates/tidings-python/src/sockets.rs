//! The tokio runtime, with sockets that a forked child closes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use futures_lite::{AsyncRead, AsyncWrite};
use tidings_driver::{DatagramSocket, Runtime, Sleep};
use tidings_tokio::{Stream, Tokio};
use tokio::io::ReadBuf;
use tokio::net::{TcpListener, UdpSocket};

use crate::fork::{Listed, listed};

/// A runtime that delegates to [`Tokio`] and registers each socket to be closed in forked children. A connection is
/// registered only once it is established, since it holds no gossip port before that.
pub(crate) struct ClosedInForks;

impl Runtime for ClosedInForks {
    type Listener = Listed<TcpListener>;
    type Stream = Listed<Stream>;

    fn available() -> io::Result<()> {
        Tokio::available()
    }

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        Ok(listed(async { Ok((Tokio::bind(address).await?, ())) }).await?.0)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        Tokio::local_addr(listener)
    }

    async fn accept(listener: &Self::Listener) -> io::Result<(Self::Stream, SocketAddr)> {
        listed(Tokio::accept(listener)).await
    }

    async fn connect(address: SocketAddr) -> io::Result<Self::Stream> {
        Ok(listed(async { Ok((Tokio::connect(address).await?, ())) }).await?.0)
    }

    async fn connect_from(source: SocketAddr, address: SocketAddr) -> io::Result<Self::Stream> {
        Ok(listed(async { Ok((Tokio::connect_from(source, address).await?, ())) }).await?.0)
    }

    #[cfg(unix)]
    fn stream_fd(stream: &Self::Stream) -> Option<std::os::fd::BorrowedFd<'_>> {
        Tokio::stream_fd(stream)
    }

    /// Binds the socket directly, because the one that `Tokio` returns hides its descriptor.
    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        let (socket, ()) = listed(async { Ok((UdpSocket::bind(address).await?, ())) }).await?;
        // `try_send_to` fails until tokio has seen the socket become writable.
        socket.writable().await?;
        Ok(Box::new(socket))
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Tokio::resolve(host, port).await
    }

    async fn sleep_until(deadline: Instant) {
        Tokio::sleep_until(deadline).await;
    }

    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        Tokio::timer()
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        Tokio::spawn(task);
    }

    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        Tokio::spawn_blocking(task)
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        Tokio::spawn_pooled(work)
    }
}

impl DatagramSocket for Listed<UdpSocket> {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut buffer = ReadBuf::new(buffer);
        let from = ready!(self.poll_recv_from(context, &mut buffer))?;
        Poll::Ready(Ok((buffer.filled().len(), from)))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.try_send_to(datagram, to).map(drop)
    }
}

impl Listed<Stream> {
    fn stream(self: Pin<&mut Self>) -> Pin<&mut Stream> {
        Pin::new(&mut **self.get_mut())
    }
}

impl AsyncRead for Listed<Stream> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_read(context, buffer)
    }
}

impl AsyncWrite for Listed<Stream> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream().poll_write_vectored(context, slices)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(context)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_close(context)
    }
}
