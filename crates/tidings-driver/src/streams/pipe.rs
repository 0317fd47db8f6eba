//! Moves a stream's records between its user and its socket.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker, ready};
use std::{fmt, io, mem};

use futures_io::{AsyncRead, AsyncWrite};
use tidings_core::internal::streams::Records;

use crate::network::stream::Stream;
use crate::runtime::tally::Counted;

/// Why the node has ended a stream.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cut {
    MemberEnded,
    Withdrawn,
    Stopped,
}

impl fmt::Display for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cut::MemberEnded => "the stream's member is not live",
            Cut::Withdrawn => "the stream's key or CA was removed, or the peer's certificate has expired",
            Cut::Stopped => "this node has stopped",
        })
    }
}

/// Which of a stream's two users calls: its halves may be in different tasks.
#[derive(Clone, Copy)]
pub(super) enum Half {
    Reader,
    Writer,
}

/// A stream's socket. The node can close it while the user holds the stream.
pub(super) struct Pipe {
    state: Mutex<Result<Open, Cut>>,
    waiting: Arc<Waiting>,
    /// Wakes `waiting`. The socket gets only this waker, because a read may also write, and must not displace the writer's.
    waker: Waker,
}

/// The task that waits for each half.
#[derive(Default)]
struct Waiting(Mutex<[Option<Waker>; 2]>);

impl Waiting {
    fn replace(&self, half: Half, waker: Option<Waker>) -> Option<Waker> {
        mem::replace(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner)[half as usize], waker)
    }
}

impl Wake for Waiting {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let wakers = mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

impl Pipe {
    pub(super) fn new(socket: Stream, records: Records, slot: Counted) -> Pipe {
        let open = Open { socket, records, sending: Sending::Open, is_flushed: true, _slot: slot };
        let waiting = Arc::<Waiting>::default();
        Pipe { state: Mutex::new(Ok(open)), waker: Arc::clone(&waiting).into(), waiting }
    }

    /// Polls `act` for one half, unless the stream is cut.
    pub(super) fn poll<T>(
        &self,
        half: Half,
        context: &Context<'_>,
        act: impl FnOnce(&mut Open, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        self.waiting.replace(half, Some(context.waker().clone()));
        let polled = match &mut *self.lock() {
            Ok(open) => act(open, &mut Context::from_waker(&self.waker)),
            Err(cut) => Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, cut.to_string()))),
        };
        if polled.is_ready() {
            self.waiting.replace(half, None);
        }
        polled
    }

    /// Closes the socket, frees the stream's slot, and fails all further reads and writes.
    pub(super) fn cut(&self, cut: Cut) {
        let open = mem::replace(&mut *self.lock(), Err(cut));
        drop(open);
        self.waker.wake_by_ref();
    }

    /// Frees the buffers that are empty, unless the stream is in use right now.
    pub(super) fn shrink(&self) {
        if let Ok(Ok(open)) = self.state.try_lock().as_deref_mut() {
            open.records.shrink();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Result<Open, Cut>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A stream that the node has not cut.
pub(super) struct Open {
    socket: Stream,
    records: Records,
    sending: Sending,
    /// Whether all records have left this process.
    is_flushed: bool,
    _slot: Counted,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sending {
    Open,
    /// The last record is queued.
    Ending,
    Closed,
}

impl Open {
    pub(super) fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        if buffer.is_empty() {
            return Poll::Ready(Ok(0));
        }
        // The peer may answer only when it has the last write. If that fails, the next write or flush fails too.
        let _ = self.poll_flush(context);
        loop {
            if let Some(count) = self.records.read(buffer).map_err(invalid)? {
                return Poll::Ready(Ok(count));
            }
            match ready!(Pin::new(&mut self.socket).poll_read(context, self.records.space())) {
                Ok(0) => return Poll::Ready(Err(unfinished())),
                Ok(count) => self.records.advance(count),
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Poll::Ready(Err(unfinished())),
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }

    /// Takes one record's bytes once the previous record has left, so that a slow reader slows the writer.
    pub(super) fn poll_write(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.sending != Sending::Open {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::BrokenPipe, "the stream is closed for writing")));
        }
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }
        ready!(self.poll_flush(context))?;
        let count = self.records.write(bytes).map_err(invalid)?;
        self.is_flushed = false;
        let _ = self.poll_flush(context)?;
        Poll::Ready(Ok(count))
    }

    pub(super) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_flushed {
            return Poll::Ready(Ok(()));
        }
        while !self.records.unsent().is_empty() {
            match ready!(Pin::new(&mut self.socket).poll_write(context, self.records.unsent()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.records.sent(count),
            }
        }
        ready!(Pin::new(&mut self.socket).poll_flush(context))?;
        self.is_flushed = true;
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_flush(context))?;
        if self.sending == Sending::Open {
            self.records.write(&[]).map_err(invalid)?;
            (self.sending, self.is_flushed) = (Sending::Ending, false);
            ready!(self.poll_flush(context))?;
        }
        if self.sending == Sending::Ending {
            // The last record has told the peer, which may have dropped its socket since.
            let _ = ready!(Pin::new(&mut self.socket).poll_close(context));
            self.sending = Sending::Closed;
        }
        Poll::Ready(Ok(()))
    }

    /// Completes when the socket of a dropped stream may be closed. If the peer's last record met a closed socket, the system
    /// would reset the connection, and discard what it has not delivered yet.
    pub(super) fn poll_linger(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.sending != Sending::Closed {
            return Poll::Ready(Ok(()));
        }
        if ready!(self.poll_read(context, &mut [0; 4_096]))? > 0 {
            // Unread bytes cause a reset too. Yield between reads, since the peer may never stop.
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        // TLS sends its own notification behind that record.
        ready!(Pin::new(&mut self.socket).poll_read(context, &mut [0]))?;
        Poll::Ready(Ok(()))
    }
}

fn invalid(error: tidings_core::LinkError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

fn unfinished() -> io::Error {
    io::Error::new(io::ErrorKind::UnexpectedEof, "the stream was cut, or the peer dropped it without closing it")
}
