//! Streams that yield the current state of the members whenever it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use event_listener::EventListener;
use futures_core::Stream;
use futures_lite::stream;
use tidings_core::internal::compact;
use tidings_core::{Member, NodeId};

use crate::node::Shared;
use crate::node::live::{live, live_values};
use crate::node::stale::{Interest, Observer, Stale};

/// A value derived from the cluster's state, with a stream of its changes. It starts with the current value.
///
/// A slow reader skips intermediate values and gets the latest, so it never lags. The stream ends when the node
/// stops. A watch does not keep the node running.
#[must_use = "a watch that is dropped sees nothing"]
pub struct Watch<T> {
    shared: Arc<Shared>,
    look: Box<dyn Fn(&Shared) -> T + Send + Sync>,
    is_same: fn(&T, &T) -> bool,
    last: Option<T>,
    trigger: Trigger<T>,
}

/// When a watch computes its value again.
enum Trigger<T> {
    /// After every event, because the user's condition may read anything.
    AnyEvent(Option<EventListener>),
    /// When members have become stale.
    Stale(Update<T>),
}

/// Computes the next value from the last one. Returns `None` if no member is stale. The next change wakes the waker.
type Update<T> = Box<dyn Fn(&Shared, Option<&T>, &Waker) -> Option<T> + Send + Sync>;

type Values = BTreeMap<NodeId, Arc<str>>;

impl<T> Watch<T> {
    /// Creates a watch of the value that `look` computes. `look` runs while the node is unlocked, because it may call
    /// user code that uses a handle.
    fn new(
        shared: &Arc<Shared>,
        look: impl Fn(&Shared) -> T + Send + Sync + 'static,
        is_same: fn(&T, &T) -> bool,
        trigger: Trigger<T>,
    ) -> Watch<T> {
        Watch { shared: Arc::clone(shared), look: Box::new(look), is_same, last: None, trigger }
    }

    /// The current value. This locks the node and reads all members; [`Group::load`](crate::Group::load) does neither.
    #[must_use]
    pub fn current(&self) -> T {
        (self.look)(&self.shared)
    }
}

impl<T: Clone + Unpin> Watch<T> {
    /// Waits until the value differs from the last one returned, and returns it. The first call returns at once.
    /// Returns `None` once the node has stopped.
    pub async fn changed(&mut self) -> Option<T> {
        stream::StreamExt::next(self).await
    }
}

impl Watch<Vec<NodeId>> {
    /// The live nodes accepted by the builder's predicate, starting with this one.
    pub(crate) fn live_nodes(shared: &Arc<Shared>) -> Watch<Vec<NodeId>> {
        if shared.predicate.is_some() {
            return Watch::new(shared, live_by_predicate, PartialEq::eq, Trigger::AnyEvent(None));
        }

        let observer = shared.bus.observers.add(Interest::default());
        let update: Update<_> =
            Box::new(move |shared, _, waker| (!observer.take(waker).is_empty()).then(|| live_by_predicate(shared)));
        Watch::new(shared, live_by_predicate, PartialEq::eq, Trigger::Stale(update))
    }
}

/// Returns the live nodes that the liveness predicate accepts. The predicate runs while the node is unlocked.
fn live_by_predicate(shared: &Shared) -> Vec<NodeId> {
    let Some(predicate) = &shared.predicate else { return shared.read(|node, _| node.live_nodes()) };
    let candidates = shared.read(|node, _| {
        let with_state = |id: NodeId| node.node_state(&id).cloned().map(|state| (id, state));
        node.live_nodes().into_iter().filter_map(with_state).collect::<Vec<_>>()
    });
    candidates.into_iter().filter(|(id, state)| predicate(id, state)).map(|(id, _)| id).collect()
}

impl Watch<Vec<Member>> {
    /// The live members for which `is_wanted` returns `true`.
    pub(crate) fn members(
        shared: &Arc<Shared>,
        is_wanted: impl Fn(&Member) -> bool + Send + Sync + 'static,
    ) -> Watch<Vec<Member>> {
        let look = move |shared: &Shared| {
            let snapshot = shared.read(|node, now| node.snapshot(now));
            live(&snapshot).filter(|member| is_wanted(member)).cloned().collect()
        };
        Watch::new(
            shared,
            look,
            |a, b| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b)),
            Trigger::AnyEvent(None),
        )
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
        Watch::new(shared, look, PartialEq::eq, Trigger::Stale(update))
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

/// Returns whether two members look the same to a user. Heartbeats and suspicion levels, which change all the time, are
/// ignored.
fn is_same(a: &Member, b: &Member) -> bool {
    a.id == b.id && a.liveness == b.liveness && (Arc::ptr_eq(&a.state, &b.state) || texts(a).eq(texts(b)))
}

fn texts(member: &Member) -> impl Iterator<Item = (&str, &Arc<str>)> {
    member.state.iter().map(|(key, held)| (key, &held.value))
}

impl<T: Clone + Unpin> Stream for Watch<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let this = &mut *self;
        let next = match &mut this.trigger {
            Trigger::Stale(update) => update(&this.shared, this.last.as_ref(), context.waker()),
            Trigger::AnyEvent(listener) => {
                // Register the listener before checking the state, so that no change is missed.
                let changes = &this.shared.bus.changes;
                while Pin::new(listener.get_or_insert_with(|| changes.listen())).poll(context).is_ready() {
                    *listener = None;
                }
                Some(this.current())
            }
        };
        if this.shared.lifecycle.stopped.is_raised() {
            return Poll::Ready(None);
        }

        let is_new = |next: &T| !this.last.as_ref().is_some_and(|last| (this.is_same)(last, next));
        let Some(next) = next.filter(is_new) else { return Poll::Pending };
        this.last = Some(next.clone());
        Poll::Ready(Some(next))
    }
}

impl<T: fmt::Debug> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").field("node", &self.shared.id).field("last", &self.last).finish_non_exhaustive()
    }
}
