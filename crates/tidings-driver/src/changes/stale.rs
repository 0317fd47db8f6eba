//! Tracks, for each stream of changes, which members may have changed since it last looked.

use std::collections::BTreeSet;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Waker;

use tidings_core::{Event, EventKind, NodeId};

/// The most ids that are kept for one stream. Beyond that, the stream compares all members.
const MOST_IDS: usize = 1024;

/// The members that a stream has to compare with its last report.
#[derive(Debug, PartialEq)]
pub(super) enum Stale {
    Members(BTreeSet<NodeId>),
    Everyone,
    /// The node has stopped.
    Closed,
}

impl Stale {
    fn add(&mut self, id: &NodeId) {
        if let Stale::Members(ids) = self {
            ids.insert(id.clone());
            if ids.len() > MOST_IDS {
                *self = Stale::Everyone;
            }
        }
    }
}

/// The keys whose changes a stream reports.
#[derive(Clone, Debug, Default)]
pub(super) struct Selection {
    pub(super) keys: Vec<String>,
    pub(super) prefixes: Vec<String>,
    /// The condition reads no other keys.
    pub(super) ignores_others: bool,
}

impl Selection {
    fn ignores(&self, key: &str) -> bool {
        self.ignores_others
            && !self.keys.iter().any(|chosen| chosen == key)
            && !self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}

/// The state that one stream shares with the node.
pub(super) struct Reader(Mutex<ReaderState>);

struct ReaderState {
    stale: Stale,
    waiting: Option<Waker>,
    /// `None` means all keys.
    selection: Option<Arc<Selection>>,
}

impl Reader {
    fn new(stale: Stale) -> Arc<Reader> {
        Arc::new(Reader(Mutex::new(ReaderState { stale, waiting: None, selection: None })))
    }

    pub(super) fn selection(&self) -> Option<Arc<Selection>> {
        lock(&self.0).selection.clone()
    }

    pub(super) fn select(&self, change: impl FnOnce(&mut Selection)) {
        change(Arc::make_mut(lock(&self.0).selection.get_or_insert_default()));
    }

    /// Takes the stale members. The next event about a member wakes `waker`.
    pub(super) fn take(&self, waker: &Waker) -> Stale {
        let ReaderState { stale, waiting, .. } = &mut *lock(&self.0);
        if *stale == Stale::Closed {
            return Stale::Closed;
        }
        *waiting = Some(waker.clone());
        mem::replace(stale, Stale::Members(BTreeSet::new()))
    }

    /// Applies `mark` and wakes the stream, unless the cause is a change of a `key` that the stream ignores.
    fn mark(&self, key: Option<&str>, mark: impl FnOnce(&mut Stale)) {
        let mut state = lock(&self.0);
        if let Some(key) = key
            && let Some(selection) = &state.selection
            && selection.ignores(key)
        {
            return;
        }
        mark(&mut state.stale);
        let waiting = state.waiting.take();
        drop(state);
        if let Some(waker) = waiting {
            waker.wake();
        }
    }
}

/// All streams of changes of one node.
#[derive(Default)]
pub(crate) struct Readers(Mutex<Registry>);

#[derive(Default)]
struct Registry {
    readers: Vec<Weak<Reader>>,
    last_sequence: u64,
    is_closed: bool,
}

impl Registry {
    fn mark(&self, key: Option<&str>, mark: impl Fn(&mut Stale)) {
        for reader in self.readers.iter().filter_map(Weak::upgrade) {
            reader.mark(key, &mark);
        }
    }
}

impl Readers {
    /// Registers a stream, which begins by comparing all members.
    pub(super) fn add(&self) -> Arc<Reader> {
        let mut registry = lock(&self.0);
        if registry.is_closed {
            return Reader::new(Stale::Closed);
        }
        let reader = Reader::new(Stale::Everyone);
        registry.readers.retain(|reader| reader.strong_count() > 0);
        registry.readers.push(Arc::downgrade(&reader));
        reader
    }

    /// Marks the member that `event` is about as stale for every stream.
    pub(crate) fn note(&self, event: &Event) {
        let mut registry = lock(&self.0);
        // The core drops events if one input causes more than it queues.
        let follows_gap = registry.last_sequence + 1 != event.sequence;
        registry.last_sequence = event.sequence;
        if follows_gap || matches!(event.kind, EventKind::LeaveFinished { .. }) {
            registry.mark(None, |stale| *stale = Stale::Everyone);
        } else if let EventKind::KeyChanged { node, key, .. } = &event.kind {
            registry.mark(Some(key), |stale| stale.add(node));
        } else if let Some(id) = event.kind.node() {
            registry.mark(None, |stale| stale.add(id));
        }
    }

    /// Ends all streams, including those created later.
    pub(crate) fn close(&self) {
        let mut registry = lock(&self.0);
        registry.mark(None, |stale| *stale = Stale::Closed);
        registry.readers.clear();
        registry.is_closed = true;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tidings_core::Address;

    use super::*;

    fn joined(sequence: u64) -> Event {
        let node = NodeId::new(format!("node-{sequence}"), 1, Address::new("host", 1));
        Event { sequence, kind: EventKind::NodeJoined { node } }
    }

    #[test]
    fn unread_change_stream_keeps_a_bounded_id_set() {
        let readers = Readers::default();
        let [at_limit, past_limit] = [readers.add(), readers.add()];
        assert!([&at_limit, &past_limit].iter().all(|reader| reader.take(Waker::noop()) == Stale::Everyone));
        (1..=MOST_IDS as u64).for_each(|sequence| readers.note(&joined(sequence)));
        assert!(matches!(at_limit.take(Waker::noop()), Stale::Members(ids) if ids.len() == MOST_IDS));
        readers.note(&joined(MOST_IDS as u64 + 1));
        assert_eq!(past_limit.take(Waker::noop()), Stale::Everyone);
    }

    #[test]
    fn a_gap_in_the_events_makes_all_members_stale() {
        let readers = Readers::default();
        let reader = readers.add();
        reader.take(Waker::noop());
        readers.note(&joined(2));
        assert_eq!(reader.take(Waker::noop()), Stale::Everyone);
    }
}
