//! The checkpoint form of a node's key-values, which stores each entry only once.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Entry, NodeState};

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Saved {
    /// In order of key.
    entries: Vec<Arc<Entry>>,
    max_version: u64,
    last_gc_version: u64,
    prefix_as_of: u64,
    known_to: u64,
    /// The versions of the superseded entries.
    superseded: Vec<u64>,
    awaited_version: u64,
    doubted_to: u64,
}

impl NodeState {
    /// Returns the highest version of any kind, so that a restore can reject one that might overflow.
    pub(crate) fn highest_number(&self) -> u64 {
        let of_entries = self.by_key.iter().map(|entry| entry.value.version);
        of_entries.chain([self.max_version, self.last_gc_version, self.prefix_as_of, self.known_to]).max().unwrap_or(0)
    }
}

impl From<NodeState> for Saved {
    fn from(state: NodeState) -> Saved {
        let NodeState { max_version, last_gc_version, prefix_as_of, known_to, awaited_version, doubted_to, .. } = state;
        let entries = state.by_key.iter().cloned().collect();
        let superseded = state.superseded.iter().map(|entry| entry.value.version).collect();
        Saved { entries, max_version, last_gc_version, prefix_as_of, known_to, superseded, awaited_version, doubted_to }
    }
}

impl From<Saved> for NodeState {
    fn from(saved: Saved) -> NodeState {
        let Saved { max_version, last_gc_version, prefix_as_of, known_to, awaited_version, doubted_to, .. } = saved;
        let mut state = NodeState {
            max_version,
            last_gc_version,
            prefix_as_of,
            known_to,
            awaited_version,
            doubted_to,
            ..NodeState::default()
        };

        for entry in saved.entries {
            state.put(Arc::unwrap_or_clone(entry), &mut Vec::new());
        }
        for version in saved.superseded {
            if let Some(entry) = state.by_version.remove(&version) {
                state.superseded.insert(entry);
            }
        }
        state
    }
}
