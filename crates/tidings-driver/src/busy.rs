//! What the driver does while the node is short of processor time.

use std::collections::VecDeque;
use std::io::{self, IoSlice, Read};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_io::{AsyncRead, AsyncWrite};
use futures_lite::{AsyncReadExt, future};
use tracing::{info, warn};

/// The minimum time between two warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// More than the first message of a handshake usually has.
const READ_AHEAD: usize = 2_048;

/// Logs when the node becomes busy, and when that ends. A node that flaps logs two lines a minute at most.
#[derive(Debug, Default)]
pub(crate) struct BusyLog {
    warned_at: Option<Instant>,
    /// Whether the last line said that the node is busy.
    is_warning: bool,
}

impl BusyLog {
    pub(crate) fn note(&mut self, now: Instant, is_busy: bool) {
        match self.change(now, is_busy) {
            Some(true) => warn!("this node is short of processor time; check its CPU limit, and its host"),
            Some(false) => info!("this node has enough processor time again"),
            None => {}
        }
    }

    /// Returns the state to log, if any.
    fn change(&mut self, now: Instant, is_busy: bool) -> Option<bool> {
        if is_busy == self.is_warning || (is_busy && self.warned_at.is_some_and(|at| now < at + WARNING_INTERVAL)) {
            return None;
        }
        if is_busy {
            self.warned_at = Some(now);
        }
        self.is_warning = is_busy;
        Some(is_busy)
    }
}

/// An accepted connection whose first bytes can be read early, to see whether its end follows them.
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
        match self.ahead.is_empty() {
            true => Pin::new(&mut self.stream).poll_read(cx, buffer),
            false => Poll::Ready(self.ahead.read(buffer)),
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
    fn a_node_that_flaps_warns_once_a_minute() {
        let (start, mut log) = (Instant::now(), BusyLog::default());
        let is_busy = |second: u64| second % 14 < 7;
        let lines: Vec<_> = (0..130)
            .filter_map(|second| Some((second, log.change(start + Duration::from_secs(second), is_busy(second))?)))
            .collect();
        assert_eq!(lines, [(0, true), (7, false), (60, true), (63, false), (126, true)]);
    }

    #[test]
    fn bytes_that_were_read_ahead_are_read_again() {
        let sent: Vec<u8> = (0..=u8::MAX).cycle().take(3 * READ_AHEAD).collect();
        let (mut stream, mut read) = (ReadAhead::new(sent.as_slice()), Vec::new());
        assert!(!future::block_on(stream.is_abandoned()));
        future::block_on(stream.read_to_end(&mut read)).unwrap();
        assert_eq!(read, sent);
    }
}
