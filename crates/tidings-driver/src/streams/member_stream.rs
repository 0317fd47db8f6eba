//! The user's handle to a stream.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{fmt, io};

use futures_io::{AsyncRead, AsyncWrite};
use tidings_core::NodeId;

use super::pipe::{Half, Open, Pipe};
use crate::node::Shared;

/// How long the socket of a closed and dropped stream waits for the peer to close too.
const LINGER: Duration = Duration::from_secs(60);

/// The bytes after which a reader or writer that never has to wait lets other tasks run. A runtime polls dozens of tasks between
/// two looks at its timers, so with more, fast streams would make their node CPU-starved.
const BUDGET: usize = 32 << 10;
/// What each call takes of the budget, besides its bytes.
const CALL_COST: usize = 256;

/// A reliable, ordered stream of bytes to and from another member's program; see [`Cluster::connect`](crate::Cluster::connect).
///
/// It has the `AsyncRead` and `AsyncWrite` of `futures-io`, and on tokio also tokio's. A write waits while the peer does not read.
/// The end of a write may stay in a buffer until the next write, read or flush, so flush before you wait for anything else.
///
/// **Close a stream that you have written completely**, with `close` or tokio's `shutdown`. That ends only your direction, and
/// is the only way in which the peer reads an end. If you just drop the stream, or it breaks, the peer gets an error instead. So
/// it never takes a part for the whole.
///
/// A stream has no timeout, and does not keep its node running. The node cuts it in these cases, and reads and writes then fail
/// with [`ConnectionAborted`](io::ErrorKind::ConnectionAborted):
///
/// - The member is declared dead, or has restarted. If it has left, you get `exchange_timeouts.total` plus
///   `detection.suspicion_time` to read the rest.
/// - The key or the CA with which the stream was opened is removed, or the certificate that the peer showed then expires.
/// - This node stops.
pub struct MemberStream {
    shared: Arc<Shared>,
    peer: NodeId,
    pipe: Arc<Pipe>,
    /// What each half has used of its [`BUDGET`].
    spent: [usize; 2],
}

impl MemberStream {
    pub(super) fn new(shared: Arc<Shared>, peer: NodeId, pipe: Arc<Pipe>) -> MemberStream {
        MemberStream { shared, peer, pipe, spent: [0; 2] }
    }

    /// Polls a read or a write, unless its half has to yield first.
    fn poll_bytes(
        &mut self,
        half: Half,
        context: &Context<'_>,
        act: impl FnOnce(&mut Open, &mut Context<'_>) -> Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let spent = std::mem::take(&mut self.spent[half as usize]);
        if spent >= BUDGET {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.pipe.poll(half, context, act).map_ok(|count| {
            self.spent[half as usize] = spent + CALL_COST + count;
            count
        })
    }

    /// The member at the other end, as it was named at the opening.
    ///
    /// Mutual TLS proves the id's `tls_name`, and with `strict_node_names` also its name. With an encryption key, the id is the
    /// claim of somebody who has the key. Without either, it is anybody's claim.
    #[must_use]
    pub fn peer(&self) -> &NodeId {
        &self.peer
    }
}

impl AsyncRead for MemberStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll_bytes(Half::Reader, context, |open, context| open.poll_read(context, buffer))
    }
}

impl AsyncWrite for MemberStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll_bytes(Half::Writer, context, |open, context| open.poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pipe.poll(Half::Writer, context, Open::poll_flush)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pipe.poll(Half::Writer, context, Open::poll_close)
    }
}

#[cfg(feature = "tokio")]
impl tokio::io::AsyncRead for MemberStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut tokio::io::ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // One read returns at most a record, so a large buffer need not be cleared each time.
        let len = buffer.remaining().min(tidings_core::internal::streams::MAX_RECORD_BYTES);
        AsyncRead::poll_read(self, context, buffer.initialize_unfilled_to(len)).map_ok(|count| buffer.advance(count))
    }
}

#[cfg(feature = "tokio")]
impl tokio::io::AsyncWrite for MemberStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        AsyncWrite::poll_write(self, context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        AsyncWrite::poll_flush(self, context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        AsyncWrite::poll_close(self, context)
    }
}

impl Drop for MemberStream {
    fn drop(&mut self) {
        if self.pipe.poll(Half::Reader, &Context::from_waker(Waker::noop()), Open::poll_linger).is_ready() {
            return;
        }
        let (shared, pipe) = (Arc::clone(&self.shared), Arc::clone(&self.pipe));
        self.shared.streams.spawn(async move {
            let lingering = poll_fn(|context| pipe.poll(Half::Reader, context, Open::poll_linger));
            shared.in_task_by(shared.clock.after(LINGER), lingering).await;
        });
    }
}

impl fmt::Debug for MemberStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemberStream").field("peer", &self.peer).finish_non_exhaustive()
    }
}
