//! Sends what TLS writes in few packets.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_io::{AsyncRead, AsyncWrite};

/// More than this is sent at once.
const MOST: usize = 16_384;

/// A connection whose sides take turns. What is written waits until this side listens for the peer, or closes: the last
/// message of a handshake then goes out with the first packet, and the last packet with the goodbye.
pub(super) struct Coalescing<S> {
    stream: S,
    waiting: Vec<u8>,
    /// The peer does not need what waits until there is more.
    has_time: bool,
}

impl<S> Coalescing<S> {
    pub(super) fn new(stream: S) -> Coalescing<S> {
        Coalescing { stream, waiting: Vec::new(), has_time: false }
    }

    /// Keeps what waits until more is written.
    pub(super) fn wait_for_more(&mut self) {
        self.has_time = true;
    }
}

impl<S: AsyncWrite + Unpin> Coalescing<S> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.waiting.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.waiting))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => drop(self.waiting.drain(..count)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let sent = if self.has_time { Poll::Pending } else { self.poll_send(cx) };
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        match (sent, read) {
            // A peer that takes nothing more may have said why.
            (Poll::Ready(Err(error)), Poll::Pending | Poll::Ready(Ok(0) | Err(_))) => {
                self.waiting.clear();
                Poll::Ready(Err(error))
            }
            (_, read) => read,
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Coalescing<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buffer)])
    }

    /// All of it: rustls writes an alert once, in several slices.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.waiting.len() >= MOST {
            ready!(self.poll_send(cx))?;
        }
        self.has_time = false;
        slices.iter().for_each(|slice| self.waiting.extend_from_slice(slice));
        Poll::Ready(Ok(slices.iter().map(|slice| slice.len()).sum()))
    }

    /// Leaves it to the next turn.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_close(cx)
    }
}
