//! Coalesces TLS writes into few TCP segments.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_io::{AsyncRead, AsyncWrite};

/// The number of buffered bytes from which a write first flushes the buffer.
const MAX_BUFFERED_BYTES: usize = 16_384;

/// A stream that buffers writes until the next read or close. The last handshake message then goes out with the first
/// packet, and the last packet with the close notification. This relies on the two sides alternating.
pub(super) struct Coalescing<S> {
    stream: S,
    buffered: Vec<u8>,
    /// Reads do not flush the buffer, because the peer does not need its contents before the next write.
    is_corked: bool,
    /// The sides no longer alternate, so writes pass through.
    is_stopped: bool,
    /// The first four bytes that were read.
    start: Vec<u8>,
}

impl<S> Coalescing<S> {
    pub(super) fn new(stream: S) -> Coalescing<S> {
        Coalescing { stream, buffered: Vec::new(), is_corked: false, is_stopped: false, start: Vec::new() }
    }

    /// The peer's first bytes, which show its protocol.
    pub(super) fn start(&self) -> &[u8] {
        &self.start
    }

    /// Holds back the buffered bytes until more is written.
    pub(super) fn wait_for_more(&mut self) {
        self.is_corked = true;
    }

    /// Buffers no further writes. The next write or flush sends what is buffered.
    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
    }
}

impl<S: AsyncWrite + Unpin> Coalescing<S> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.buffered.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.buffered))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => drop(self.buffered.drain(..count)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let sent = if self.is_corked { Poll::Pending } else { self.poll_send(cx) };
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        if let Poll::Ready(Ok(count)) = read {
            let missing = 4 - self.start.len();
            self.start.extend(buffer.iter().take(count.min(missing)));
        }

        match (sent, read) {
            // Report a write error only if there is nothing to read, because the peer may have sent an alert with the
            // cause.
            (Poll::Ready(Err(error)), Poll::Pending | Poll::Ready(Ok(0) | Err(_))) => {
                self.buffered.clear();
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

    /// Buffers all slices, because rustls writes an alert with a single call that may have several.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.is_stopped {
            ready!(self.poll_send(cx))?;
            return Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        }
        if self.buffered.len() >= MAX_BUFFERED_BYTES {
            ready!(self.poll_send(cx))?;
        }
        self.is_corked = false;
        for slice in slices {
            self.buffered.extend_from_slice(slice);
        }
        Poll::Ready(Ok(slices.iter().map(|slice| slice.len()).sum()))
    }

    /// Does nothing until it is stopped: the next read or close sends the buffer.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_stopped {
            return Poll::Ready(Ok(()));
        }
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.stream).poll_close(cx)
    }
}
