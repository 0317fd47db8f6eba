//! Wakes the readers of the map's changes, each only for keys under its prefix.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use event_listener::{Event, EventListener};
use tidings_core::internal::shared_map::View;

/// All readers are woken after this many changes. A sleeping one keeps the table that it has last seen in memory.
const MAX_UNSEEN: usize = 1_024;

#[derive(Default)]
pub(super) struct Watchers(Mutex<State>);

#[derive(Default)]
struct State {
    /// Each with the number of its readers.
    by_prefix: BTreeMap<String, (usize, Event)>,
    /// The changes since all were woken.
    unseen: usize,
}

impl Watchers {
    pub(super) fn add(&self, prefix: &str) {
        self.lock().by_prefix.entry(prefix.to_owned()).or_default().0 += 1;
    }

    pub(super) fn remove(&self, prefix: &str) {
        let by_prefix = &mut self.lock().by_prefix;
        if let Some((readers, _)) = by_prefix.get_mut(prefix) {
            *readers -= 1;
            if *readers == 0 {
                by_prefix.remove(prefix);
            }
        }
    }

    /// Listens for a prefix that was added.
    pub(super) fn listen(&self, prefix: &str) -> Option<EventListener> {
        self.lock().by_prefix.get(prefix).map(|(_, changed)| changed.listen())
    }

    /// Wakes those whose keys differ between the tables.
    pub(super) fn notify(&self, old: &View, new: &View) {
        let mut state = self.lock();
        // With one prefix, its readers' own comparison costs no more than this one.
        let changes = if state.by_prefix.len() > 1 { new.changes_since(old, "", true) } else { Vec::new() };
        state.unseen += changes.len();
        if state.by_prefix.len() <= 1 || state.unseen >= MAX_UNSEEN {
            return state.notify_all();
        }

        for change in &changes {
            let prefixes = (0..=change.key.len()).filter_map(|end| change.key.get(..end));
            for (_, changed) in prefixes.filter_map(|prefix| state.by_prefix.get(prefix)) {
                changed.notify(usize::MAX);
            }
        }
    }

    pub(super) fn notify_all(&self) {
        self.lock().notify_all();
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn notify_all(&mut self) {
        self.unseen = 0;
        for (_, changed) in self.by_prefix.values() {
            changed.notify(usize::MAX);
        }
    }
}
