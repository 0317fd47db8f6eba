//! An encrypted connection.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_io::{AsyncRead, AsyncWrite};
use snow::TransportState;

/// The size of the length prefix of each message.
const HEADER: usize = 2;
/// The size of the authentication tag that encryption adds to a message.
const TAG: usize = 16;
const LONGEST_MESSAGE: usize = 65_535;

/// A stream that encrypts writes and decrypts reads, as length-prefixed Noise messages.
pub(super) struct Sealed<S> {
    stream: S,
    noise: TransportState,
    /// The encrypted message being read, with its header. The first `arrived` bytes are filled.
    incoming: Vec<u8>,
    arrived: usize,
    /// The last decrypted message. The reader has consumed the first `taken` bytes.
    plain: Vec<u8>,
    taken: usize,
    /// The encrypted message being sent. The first `written` bytes have been sent.
    outgoing: Vec<u8>,
    written: usize,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Sealed<S> {
    pub(super) fn new(stream: S, noise: TransportState) -> Sealed<S> {
        Sealed {
            stream,
            noise,
            incoming: Vec::new(),
            arrived: 0,
            plain: Vec::new(),
            taken: 0,
            outgoing: Vec::new(),
            written: 0,
        }
    }

    /// Reads and decrypts the next message into `plain`. Returns `false` if the stream ended between two messages.
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        loop {
            let len = match self.incoming[..self.arrived] {
                [high, low, ..] => HEADER + usize::from(u16::from_be_bytes([high, low])),
                _ => HEADER,
            };
            if self.arrived >= HEADER && self.arrived == len {
                break;
            }
            self.incoming.resize(len, 0);
            match ready!(Pin::new(&mut self.stream).poll_read(cx, &mut self.incoming[self.arrived..]))? {
                0 if self.arrived == 0 => return Poll::Ready(Ok(false)),
                0 => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                count => self.arrived += count,
            }
        }
        self.plain.resize(self.arrived, 0);
        let read = self.noise.read_message(&self.incoming[HEADER..self.arrived], &mut self.plain);
        self.plain.truncate(read.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?);
        (self.arrived, self.taken) = (0, 0);
        Poll::Ready(Ok(true))
    }

    /// Writes the rest of `outgoing` to the stream.
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.outgoing.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.outgoing[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
        }
        self.outgoing.clear();
        self.written = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Sealed<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        while self.taken == self.plain.len() {
            if !ready!(self.poll_message(cx))? {
                return Poll::Ready(Ok(0));
            }
        }
        let waiting = &self.plain[self.taken..];
        let count = waiting.len().min(buffer.len());
        buffer[..count].copy_from_slice(&waiting[..count]);
        self.taken += count;
        Poll::Ready(Ok(count))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Sealed<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_drain(cx))?;
        let this = &mut *self;
        let part = &buffer[..buffer.len().min(LONGEST_MESSAGE - TAG)];
        this.outgoing.resize(HEADER + part.len() + TAG, 0);
        let len = this.noise.write_message(part, &mut this.outgoing[HEADER..]).map_err(io::Error::other)?;
        let len = u16::try_from(len).map_err(io::Error::other)?;
        this.outgoing[..HEADER].copy_from_slice(&len.to_be_bytes());
        // Bytes that cannot be written now are sent by the next write, flush or close.
        if let Poll::Ready(Err(error)) = this.poll_drain(cx) {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_close(cx)
    }
}
