//! Holds the streams that members have opened for one name, until the program accepts them.

use std::collections::VecDeque;
use std::collections::btree_map::Entry;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use super::member_stream::MemberStream;
use super::table::Table;
use crate::error::stream::StreamError;
use crate::node::Shared;
use crate::runtime::tally::{Counted, Tally};

/// The most streams that wait for one listener.
const MAX_BACKLOG: usize = 128;

/// Yields the streams that members open for one name; see [`Cluster::listen`](crate::Cluster::listen). It is also a
/// [`Stream`](futures_core::Stream), and does not keep the node running.
///
/// Up to 128 streams wait to be accepted, and further ones are refused. Dropping the listener frees its name, and breaks the
/// streams that still wait. Those that you have accepted stay open.
#[must_use = "dropping the listener frees its name"]
pub struct StreamListener {
    name: String,
    backlog: Arc<Backlog>,
    table: Arc<Table>,
}

pub(crate) fn listen(shared: &Arc<Shared>, name: &str) -> Result<StreamListener, StreamError> {
    super::check(shared, name)?;
    let table = Table::of(shared);
    let mut state = table.lock();
    if state.is_stopped {
        return Err(StreamError::Stopped);
    }
    let Entry::Vacant(entry) = state.listeners.entry(name.to_owned()) else {
        return Err(StreamError::NameInUse { name: name.to_owned() });
    };
    let backlog = Arc::clone(entry.insert(Arc::default()));
    drop(state);
    Ok(StreamListener { name: name.to_owned(), backlog, table })
}

impl StreamListener {
    /// Waits for the next stream. Returns `None` once the node has stopped. Dropping the future loses no stream.
    pub async fn accept(&mut self) -> Option<MemberStream> {
        poll_fn(|context| self.backlog.poll_next(context)).await
    }
}

impl futures_core::Stream for StreamListener {
    type Item = MemberStream;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<MemberStream>> {
        self.backlog.poll_next(context)
    }
}

impl Drop for StreamListener {
    fn drop(&mut self) {
        self.table.lock().listeners.remove(&self.name);
        self.backlog.close();
    }
}

impl fmt::Debug for StreamListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamListener").field("name", &self.name).finish_non_exhaustive()
    }
}

#[derive(Default)]
pub(super) struct Backlog {
    /// Counts a stream from before the answer that accepts it.
    places: Arc<Tally>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    streams: VecDeque<(MemberStream, Counted)>,
    acceptor: Option<Waker>,
    is_closed: bool,
}

impl Backlog {
    pub(super) fn take_place(&self) -> Option<Counted> {
        self.places.add_below(MAX_BACKLOG)
    }

    /// Queues a stream, or drops it if the backlog is closed.
    pub(super) fn push(&self, stream: MemberStream, place: Counted) {
        let mut queue = self.lock();
        if queue.is_closed {
            return;
        }
        queue.streams.push_back((stream, place));
        let acceptor = queue.acceptor.take();
        drop(queue);
        acceptor.into_iter().for_each(Waker::wake);
    }

    /// Drops the waiting streams, and ends the listener.
    pub(super) fn close(&self) {
        let queue = std::mem::replace(&mut *self.lock(), Queue { is_closed: true, ..Queue::default() });
        queue.acceptor.into_iter().for_each(Waker::wake);
    }

    fn poll_next(&self, context: &Context<'_>) -> Poll<Option<MemberStream>> {
        let mut queue = self.lock();
        let next = queue.streams.pop_front().map(|(stream, _)| stream);
        if next.is_some() || queue.is_closed {
            return Poll::Ready(next);
        }
        queue.acceptor = Some(context.waker().clone());
        Poll::Pending
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
