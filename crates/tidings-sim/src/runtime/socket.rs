//! The sockets of a simulated host.

use std::fmt;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_io::{AsyncRead, AsyncWrite};

use super::engine::{self, Engine};
use crate::net::Side;

/// A listening socket. Dropping it frees its port and resets connections that were not accepted yet.
#[derive(Debug)]
pub struct Listener {
    id: u64,
    address: SocketAddr,
}

impl Listener {
    pub(super) fn bind(address: SocketAddr) -> io::Result<Listener> {
        let (id, address) = engine::with(|engine| engine.listen(address)).unwrap_or_else(|| Err(engine::outside()))?;
        Ok(Listener { id, address })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        let (id, peer) = poll(|engine, context| engine.accept(self.id, context.waker())).await?;
        Ok((Stream { id, side: Side::Acceptor }, peer))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        engine::with(|engine| engine.stop_listening(self.id));
    }
}

/// A TCP connection. Dropping it closes it; data already written still arrives.
pub struct Stream {
    id: u64,
    side: Side,
}

impl Stream {
    pub(super) async fn connect(address: SocketAddr) -> io::Result<Stream> {
        let id = engine::with(|engine| engine.dial(address)).ok_or_else(engine::outside)?;
        // Create the stream first, so that cancelling this future closes the connection.
        let stream = Stream { id, side: Side::Dialler };
        poll(|engine, context| engine.connected(id, context.waker())).await?;
        Ok(stream)
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        ready(|engine| engine.read(self.id, self.side, buffer, context.waker()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(buffer)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready(|engine| engine.write(self.id, self.side, buffers, context.waker()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        engine::with(|engine| engine.shut(self.id, self.side));
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        engine::with(|engine| engine.close(self.id, self.side));
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Polls `look` until it returns a result.
async fn poll<T>(mut look: impl FnMut(&mut Engine, &mut Context<'_>) -> Option<io::Result<T>>) -> io::Result<T> {
    poll_fn(|context| ready(|engine| look(engine, context))).await
}

fn ready<T>(look: impl FnOnce(&mut Engine) -> Option<io::Result<T>>) -> Poll<io::Result<T>> {
    match engine::with(look) {
        Some(Some(result)) => Poll::Ready(result),
        Some(None) => Poll::Pending,
        None => Poll::Ready(Err(engine::outside())),
    }
}
