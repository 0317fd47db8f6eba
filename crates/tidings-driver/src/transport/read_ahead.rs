//! Detects that a dialler has given up, before a CPU-starved node spends time on the handshake.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Read};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_io::{AsyncRead, AsyncWrite};
use futures_lite::{AsyncReadExt, future};

/// The size of one read ahead, which exceeds the usual first message of a handshake.
const READ_AHEAD: usize = 2_048;

/// An accepted connection whose first bytes can be read early, to detect that the dialler has already closed it.
pub(crate) struct ReadAhead<S> {
    stream: S,
    ahead: VecDeque<u8>,
}

impl<S: AsyncRead + Unpin> ReadAhead<S> {
    pub(crate) fn new(stream: S) -> ReadAhead<S> {
        ReadAhead { stream, ahead: VecDeque::new() }
    }

    /// Waits for the dialler's first bytes, and returns whether it has closed the connection since.
    pub(crate) async fn is_abandoned(&mut self) -> bool {
        let mut bytes = vec![0; READ_AHEAD];
        let Ok(count @ 1..) = self.stream.read(&mut bytes).await else { return true };
        self.ahead.extend(&bytes[..count]);
        match future::poll_once(self.stream.read(&mut bytes)).await {
            Some(Ok(0) | Err(_)) => return true,
            Some(Ok(count)) => self.ahead.extend(&bytes[..count]),
            None => {}
        }
        false
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if self.ahead.is_empty() {
            Pin::new(&mut self.stream).poll_read(cx, buffer)
        } else {
            Poll::Ready(self.ahead.read(buffer))
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadAhead<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_were_read_ahead_are_read_again() {
        let sent: Vec<u8> = (0..=u8::MAX).cycle().take(3 * READ_AHEAD).collect();
        let (mut stream, mut read) = (ReadAhead::new(sent.as_slice()), Vec::new());
        assert!(!future::block_on(stream.is_abandoned()));
        future::block_on(stream.read_to_end(&mut read)).unwrap();
        assert_eq!(read, sent);
    }
}
