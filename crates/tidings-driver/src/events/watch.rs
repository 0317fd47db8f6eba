//! Streams that yield the current state of the members whenever it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use futures_lite::stream;
use tidings_core::NodeId;
use tidings_core::internal::compact;

use crate::node::Shared;
use crate::node::live::live_values;
use crate::node::stale::{Interest, Observer, Stale};

/// A value derived from the cluster's state, with a stream of its changes. It starts with the current value.
///
/// A slow reader skips intermediate values and gets the latest, so it never lags. The stream ends when the node
/// stops. A watch does not keep the node running.
#[must_use = "a watch that is dropped sees nothing"]
pub struct Watch<T> {
    shared: Arc<Shared>,
    look: Box<dyn Fn(&Shared) -> T + Send + Sync>,
    update: Update<T>,
    last: Option<T>,
}

/// Computes the next value from the last one. Returns `None` if no member is stale. The next change wakes the waker.
type Update<T> = Box<dyn Fn(&Shared, Option<&T>, &Waker) -> Option<T> + Send + Sync>;

type Values = BTreeMap<NodeId, Arc<str>>;

impl<T> Watch<T> {
    /// Creates a watch of the value that `look` computes.
    fn new(shared: &Arc<Shared>, look: impl Fn(&Shared) -> T + Send + Sync + 'static, update: Update<T>) -> Watch<T> {
        Watch { shared: Arc::clone(shared), look: Box::new(look), update, last: None }
    }

    /// The current value. This locks the node and reads all members; [`Group::load`](crate::Group::load) does neither.
    #[must_use]
    pub fn current(&self) -> T {
        (self.look)(&self.shared)
    }
}

impl<T: Clone + PartialEq + Unpin> Watch<T> {
    /// Waits until the value differs from the last one returned, and returns it. The first call returns at once.
    /// Returns `None` once the node has stopped.
    pub async fn changed(&mut self) -> Option<T> {
        stream::StreamExt::next(self).await
    }
}

impl Watch<Vec<NodeId>> {
    /// The live nodes, starting with this one.
    pub(crate) fn live_nodes(shared: &Arc<Shared>) -> Watch<Vec<NodeId>> {
        let look = |shared: &Shared| shared.read(|node, _| node.live_nodes());
        let observer = shared.bus.observers.add(Interest::default());
        let update: Update<_> =
            Box::new(move |shared, _, waker| (!observer.take(waker).is_empty()).then(|| look(shared)));
        Watch::new(shared, look, update)
    }
}

impl Watch<Values> {
    /// The values of `key` at the live members.
    pub(crate) fn key(shared: &Arc<Shared>, key: String) -> Watch<Values> {
        let observer = shared.bus.observers.add(Interest::key(&key));
        let watched = key.clone();
        let update: Update<_> =
            Box::new(move |shared, last, waker| next_values(shared, &observer, &watched, last, waker));

        let look = move |shared: &Shared| shared.read(|node, now| live_values(node, now, &Stale::Everyone, &key));
        Watch::new(shared, look, update)
    }
}

/// Returns `last` with the current values of the stale members, or `None` if there are none.
fn next_values(
    shared: &Shared,
    observer: &Observer,
    key: &str,
    last: Option<&Values>,
    waker: &Waker,
) -> Option<Values> {
    // Take the stale members and read their values under one lock, so that the result is the state of one moment.
    let (mut values, stale) = shared.read(|node, now| {
        let stale = observer.take(waker);
        (live_values(node, now, &stale, key), stale)
    });
    if stale.is_empty() {
        return None;
    }

    if let Stale::Members(ids) = &stale {
        let names: BTreeSet<&str> = compact::collect(ids.iter().map(NodeId::name));
        let unchanged = last.into_iter().flatten().filter(|(id, _)| !names.contains(id.name()));
        values.append(&mut unchanged.map(|(id, value)| (id.clone(), Arc::clone(value))).collect());
    }
    Some(values)
}

impl<T: Clone + PartialEq + Unpin> Stream for Watch<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let this = &mut *self;
        let next = (this.update)(&this.shared, this.last.as_ref(), context.waker());
        if this.shared.lifecycle.stopped.is_raised() {
            return Poll::Ready(None);
        }

        let Some(next) = next.filter(|next| this.last.as_ref() != Some(next)) else { return Poll::Pending };
        this.last = Some(next.clone());
        Poll::Ready(Some(next))
    }
}

impl<T: fmt::Debug> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("node", &self.shared.id).field("last", &self.last).finish_non_exhaustive()
    }
}
