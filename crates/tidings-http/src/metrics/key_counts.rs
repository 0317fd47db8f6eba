//! Counts the cluster's keys, reading only those of members that have changed since the last scrape.

use std::collections::BTreeMap;
use std::mem;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tidings_driver::{Member, NodeState, ValueStatus};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyCounts {
    pub(super) key_values: u64,
    pub(super) tombstones: u64,
}

impl KeyCounts {
    fn of(state: &NodeState) -> KeyCounts {
        let tombstones = state.iter_all().filter(|(_, value)| value.status == ValueStatus::Deleted).count();
        KeyCounts { key_values: state.len() as u64, tombstones: tombstones as u64 }
    }
}

/// The counts of each state, by its address. While a `Weak` points to it, a state cannot change in place, and its
/// address is not reused.
#[derive(Default)]
pub(super) struct KeyCounter(Mutex<BTreeMap<usize, (Weak<NodeState>, KeyCounts)>>);

impl KeyCounter {
    pub(super) fn total(&self, members: &[Member]) -> KeyCounts {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = mem::take(&mut *known);

        let mut total = KeyCounts::default();
        for Member { state, .. } in members {
            let address = Arc::as_ptr(state).addr();
            let counts = previous.get(&address).map_or_else(|| KeyCounts::of(state), |(_, counts)| *counts);
            known.insert(address, (Arc::downgrade(state), counts));
            total.key_values += counts.key_values;
            total.tombstones += counts.tombstones;
        }
        total
    }
}
