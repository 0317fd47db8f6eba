//! Which members have written lately. One log serves all observers, so a write costs the same however many there are.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidings_core::NodeId;

/// The length of the log. An observer that is further behind looks at all of its members.
const MAX_RUNS: usize = 256;

#[derive(Default)]
pub(super) struct Writers {
    /// Counts the writes. Each observer that reads the log has a clone.
    count: Arc<AtomicU64>,
    /// Each run of writes by one member, with the count at its end.
    runs: VecDeque<(u64, NodeId)>,
    /// The count at the end of the last run that was dropped.
    dropped_to: u64,
}

impl Writers {
    /// Returns the count of writes, and keeps the log for as long as it exists.
    pub(super) fn follow(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.count)
    }

    pub(super) fn note(&mut self, writer: &NodeId) {
        if Arc::strong_count(&self.count) == 1 {
            return;
        }
        let count = self.count.fetch_add(1, Ordering::Release) + 1;
        self.runs.pop_back_if(|(_, last)| last == writer);
        if self.runs.len() == MAX_RUNS
            && let Some((end, _)) = self.runs.pop_front()
        {
            self.dropped_to = end;
        }
        self.runs.push_back((count, writer.clone()));
    }

    /// Returns who has written since the count was `count`, or `None` if the log does not reach back that far.
    pub(super) fn since(&self, count: u64) -> Option<BTreeSet<NodeId>> {
        let mut writers = BTreeSet::new();
        if count < self.dropped_to {
            return None;
        }
        writers.extend(self.runs.iter().rev().take_while(|(end, _)| *end > count).map(|(_, writer)| writer.clone()));
        Some(writers)
    }
}
