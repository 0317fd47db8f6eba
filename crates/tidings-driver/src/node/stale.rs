//! Tracks, for each observer, which members may have changed since it last looked.
//!
//! Groups, streams of changes, watches and waits are all such observers. A write costs nothing for an observer that has
//! named other keys.

mod key_index;
mod writers;

use std::collections::BTreeSet;
use std::mem;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use litemap::LiteMap;
use tidings_core::internal::{compact, shared_map};
use tidings_core::{EventKind, Instant, Node, NodeId};

use crate::node::stale::key_index::KeyIndex;
use crate::node::stale::writers::Writers;

/// The most ids that are kept for one observer. Beyond that, the observer looks at all members.
const MAX_IDS: usize = 1024;

/// The members that an observer has to look at again.
#[derive(Debug, PartialEq)]
pub(crate) enum Stale {
    Members(BTreeSet<NodeId>),
    Everyone,
    /// The node has stopped.
    Closed,
}

impl Stale {
    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Stale::Members(ids) if ids.is_empty())
    }

    fn add(&mut self, id: &NodeId) {
        if let Stale::Members(ids) = self {
            ids.insert(id.clone());
            if ids.len() > MAX_IDS {
                *self = Stale::Everyone;
            }
        }
    }
}

/// What makes a member stale for an observer, besides a change of its liveness or identity. By default, no write does.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interest {
    pub(crate) keys: Vec<String>,
    pub(crate) prefixes: Vec<String>,
    /// The name of the only member that matters.
    pub(crate) member: Option<String>,
    /// Another member matters only once it has published one of the `keys` that begin with this.
    pub(crate) indexed_prefix: Option<String>,
    /// Writes of other keys make nobody stale, but the observer asks for their [writers](Observer::writers_since).
    pub(crate) follows_writers: bool,
}

impl Interest {
    pub(crate) fn all_keys() -> Interest {
        Interest { prefixes: vec![String::new()], ..Interest::default() }
    }

    pub(crate) fn key(key: &str) -> Interest {
        Interest { keys: vec![key.to_owned()], ..Interest::default() }
    }
}

/// Returns whether an interest in `prefix` includes `key`. The keys that carry writes of the shared map say nothing
/// about their member, so an interest in all keys leaves them out.
pub(crate) fn covers(prefix: &str, key: &str) -> bool {
    if prefix.is_empty() {
        key.strip_prefix(shared_map::WRITE_PREFIX).is_none_or(|slot| slot.parse::<usize>().is_err())
    } else {
        key.starts_with(prefix)
    }
}

/// An observer's registration. Dropping it ends the tracking.
pub(crate) struct Observer {
    observers: Observers,
    number: u64,
    own_changes: Arc<AtomicU64>,
    writes: Arc<AtomicU64>,
}

impl Observer {
    /// Takes the stale members. The next member that becomes stale wakes `waker`.
    pub(crate) fn take(&self, waker: &Waker) -> Stale {
        let mut registry = self.observers.lock();
        let is_closed = registry.is_closed;
        let Some(entry) = registry.entries.get_mut(&self.number) else { return Stale::Closed };
        let former_waker = entry.waker.replace(waker.clone());
        let stale = mem::replace(&mut entry.stale, Stale::Members(BTreeSet::new()));

        drop(registry);
        drop(former_waker);
        if is_closed { Stale::Closed } else { stale }
    }

    /// Returns the names for which [`Stale::Everyone`] stands, if the interest has an indexed prefix. Such an observer
    /// must call this after it has taken `Everyone`, before it unlocks the node.
    pub(crate) fn publishers(&self, node: &Node, now: Instant) -> Option<BTreeSet<Arc<str>>> {
        let Registry { entries, by_key, index, .. } = &mut *self.observers.lock();
        let interest = &entries.get(&self.number)?.interest;

        if !index.covers(interest.indexed_prefix.as_ref()?) {
            let prefixes = compact::collect(entries.values().filter_map(|entry| entry.interest.indexed_prefix.clone()));
            index.rebuild(prefixes, &node.snapshot(now).members, |key| by_key.contains_key(key));
        }
        Some(compact::collect(interest.keys.iter().flat_map(|key| index.publishers(key)).cloned()))
    }

    /// Marks all members as stale, without counting that as a change of this node.
    pub(crate) fn mark_everyone(&self) {
        let waker = self.observers.lock().entries.get_mut(&self.number).and_then(|entry| {
            entry.stale = Stale::Everyone;
            entry.waker.take()
        });
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Returns how often this node itself has become stale. Takes no lock.
    #[inline]
    pub(crate) fn own_changes(&self) -> u64 {
        self.own_changes.load(Ordering::Acquire)
    }

    /// Returns a count of all members' writes, or 0 if the observer does not follow writers. Takes no lock.
    #[inline]
    pub(crate) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Acquire)
    }

    /// Returns who has written since [`writes`](Observer::writes) returned `count`. `None` stands for anybody.
    pub(crate) fn writers_since(&self, count: u64) -> Option<BTreeSet<NodeId>> {
        self.observers.lock().writers.since(count)
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        let entry = self.observers.lock().remove(self.number);
        drop(entry);
    }
}

struct Entry {
    interest: Interest,
    stale: Stale,
    waker: Option<Waker>,
    own_changes: Arc<AtomicU64>,
}

impl Entry {
    /// Marks a member as stale, and returns the waker to call.
    fn mark(&mut self, id: &NodeId, is_own: bool) -> Option<Waker> {
        if self.interest.member.as_ref().is_some_and(|name| name != id.name()) {
            return None;
        }
        if is_own {
            self.own_changes.fetch_add(1, Ordering::Release);
        }
        self.stale.add(id);
        self.waker.take()
    }

    fn mark_everyone(&mut self) -> Option<Waker> {
        self.own_changes.fetch_add(1, Ordering::Release);
        self.stale = Stale::Everyone;
        self.waker.take()
    }
}

#[derive(Default)]
struct Registry {
    entries: LiteMap<u64, Entry>,
    /// The observers that have named each key.
    by_key: LiteMap<String, BTreeSet<u64>>,
    /// The observers that have named each prefix.
    by_prefix: LiteMap<String, BTreeSet<u64>>,
    /// The observers without an indexed prefix.
    unindexed: BTreeSet<u64>,
    /// While the index does not cover an observer's prefix, everyone is stale for that observer.
    index: KeyIndex,
    writers: Writers,
    next_number: u64,
    is_closed: bool,
}

impl Registry {
    fn insert(&mut self, number: u64, entry: Entry) {
        for key in &entry.interest.keys {
            self.by_key.entry(key.clone()).or_default().insert(number);
        }
        for prefix in &entry.interest.prefixes {
            self.by_prefix.entry(prefix.clone()).or_default().insert(number);
        }
        if entry.interest.indexed_prefix.is_none() {
            self.unindexed.insert(number);
        }
        self.entries.insert(number, entry);
    }

    fn remove(&mut self, number: u64) -> Option<Entry> {
        let entry = self.entries.remove(&number)?;
        unindex(&mut self.by_key, &entry.interest.keys, number);
        unindex(&mut self.by_prefix, &entry.interest.prefixes, number);
        self.unindexed.remove(&number);
        Some(entry)
    }

    /// Marks the member that `event` is about, and returns the wakers to call.
    fn mark(&mut self, event: &EventKind, own: &NodeId) -> Vec<Waker> {
        let Some(id) = event.node() else { return Vec::new() };
        let is_own = id == own;
        let EventKind::KeyChanged { key, .. } = event else {
            if is_own {
                return self.entries.iter_mut().filter_map(|(_, entry)| entry.mark(id, is_own)).collect();
            }
            let indexed = self.index.keys(id.name()).filter_map(|key| self.by_key.get(key)).flatten();
            let interested = self.unindexed.iter().chain(indexed);
            return interested.filter_map(|number| self.entries.get_mut(number)?.mark(id, is_own)).collect();
        };

        if covers("", key) {
            self.writers.note(id);
        }
        self.index.insert(id.name(), key);
        if self.index.is_overgrown() {
            return self.mark_everyone();
        }
        let matters = |interest: &Interest| {
            is_own
                || interest.indexed_prefix.is_none()
                || interest.keys.iter().any(|key| self.index.contains(id.name(), key))
        };

        let prefixes = self.by_prefix.iter().filter(|(prefix, _)| covers(prefix, key));
        let interested = prefixes.map(|(_, numbers)| numbers).chain(self.by_key.get(&**key)).flatten();
        let mark = |number| self.entries.get_mut(number).filter(|entry| matters(&entry.interest))?.mark(id, is_own);
        interested.filter_map(mark).collect()
    }

    fn mark_everyone(&mut self) -> Vec<Waker> {
        // Events may have been lost, and the index would then lack their keys.
        self.index.invalidate();
        self.entries.iter_mut().filter_map(|(_, entry)| entry.mark_everyone()).collect()
    }
}

fn unindex(index: &mut LiteMap<String, BTreeSet<u64>>, texts: &[String], number: u64) {
    for text in texts {
        let Some(numbers) = index.get_mut(text) else { continue };
        numbers.remove(&number);
        if numbers.is_empty() {
            index.remove(text);
        }
    }
}

/// All observers of one node.
///
/// Wakers are called and dropped outside the lock, because either may drop a task that owns an [`Observer`].
#[derive(Clone, Default)]
pub(crate) struct Observers(Arc<Mutex<Registry>>);

impl Observers {
    /// Registers an observer, for which all members are stale at first.
    pub(crate) fn add(&self, interest: Interest) -> Observer {
        let own_changes = Arc::<AtomicU64>::default();
        let entry = Entry { interest, stale: Stale::Everyone, waker: None, own_changes: Arc::clone(&own_changes) };

        let mut registry = self.lock();
        let number = registry.next_number;
        registry.next_number += 1;
        let writes = if entry.interest.follows_writers { registry.writers.follow() } else { Arc::default() };
        registry.insert(number, entry);
        Observer { observers: self.clone(), number, own_changes, writes }
    }

    /// Marks the members that `event` concerns as stale. `own` is this node's id.
    pub(crate) fn note(&self, event: &EventKind, own: &NodeId) {
        let wakers = self.lock().mark(event, own);
        for waker in wakers {
            waker.wake();
        }
    }

    pub(crate) fn mark_everyone(&self) {
        let wakers = self.lock().mark_everyone();
        for waker in wakers {
            waker.wake();
        }
    }

    /// Ends all observers, including those created later.
    pub(crate) fn close(&self) {
        self.lock().is_closed = true;
        self.mark_everyone();
    }

    fn lock(&self) -> MutexGuard<'_, Registry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::Address;

    use super::*;

    fn join(observers: &Observers, number: usize) {
        let id = |name: &str| NodeId::new(name, 1, Address::new("host", 1));
        observers.note(&EventKind::NodeJoined { node: id(&format!("node-{number}")) }, &id("own"));
    }

    #[test]
    fn unread_change_stream_keeps_a_bounded_id_set() {
        let observers = Observers::default();
        let [at_limit, past_limit] = [(); 2].map(|()| observers.add(Interest::all_keys()));
        assert!([&at_limit, &past_limit].iter().all(|observer| observer.take(Waker::noop()) == Stale::Everyone));

        (0..MAX_IDS).for_each(|number| join(&observers, number));
        assert!(matches!(at_limit.take(Waker::noop()), Stale::Members(ids) if ids.len() == MAX_IDS));

        join(&observers, MAX_IDS);
        assert_eq!(past_limit.take(Waker::noop()), Stale::Everyone);
    }

    #[test]
    fn dropped_observers_leave_nothing_behind() {
        let observers = Observers::default();
        drop([Interest::key("a"), Interest::key("a"), Interest::all_keys()].map(|interest| observers.add(interest)));

        let registry = observers.lock();
        assert!(registry.entries.is_empty() && registry.by_key.is_empty() && registry.by_prefix.is_empty());
    }
}
