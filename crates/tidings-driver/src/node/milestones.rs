//! Wakes the tasks that wait for replication, each only when its own milestone is reached.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings_core::Node;

use crate::node::Shared;
use crate::runtime::signal::Signal;

/// A state of replication that a task waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Milestone {
    Synced,
    FetchedEnded,
    Replicated { version: u64 },
    Copies { count: usize, version: u64 },
}

impl Milestone {
    pub(crate) fn is_reached(self, node: &Node) -> bool {
        match self {
            Milestone::Synced => node.is_synced(),
            Milestone::FetchedEnded => node.has_fetched_ended(),
            Milestone::Replicated { version } => node.replicated_version() >= version,
            Milestone::Copies { count, version } => node.copies(version) >= count,
        }
    }

    /// Returns the next milestone in order that can be reached before this one. No later version can.
    fn next_independent(self) -> Milestone {
        match self {
            Milestone::Synced | Milestone::FetchedEnded => Milestone::Replicated { version: 0 },
            Milestone::Replicated { .. } => Milestone::Copies { count: 0, version: 0 },
            Milestone::Copies { count, .. } => Milestone::Copies { count: count + 1, version: 0 },
        }
    }
}

impl Shared {
    /// Waits until the node has reached `milestone`.
    pub(crate) async fn reach(&self, milestone: Milestone) {
        loop {
            // Register the listener before checking the state, so that no input is missed.
            let listener = self.milestones.listen(milestone);
            if self.read(|node, _| milestone.is_reached(node)) {
                return;
            }
            listener.reached.wait().await;
        }
    }
}

/// The milestones that tasks wait for.
#[derive(Default)]
pub(crate) struct Milestones(Mutex<Waits>);

#[derive(Default)]
struct Waits {
    signals: BTreeMap<(Milestone, u64), Arc<Signal>>,
    next_number: u64,
}

impl Milestones {
    /// Registers a wait, which the next input that finds `milestone` reached will end.
    pub(crate) fn listen(&self, milestone: Milestone) -> Listener<'_> {
        let mut waits = self.lock();
        let key = (milestone, waits.next_number);
        waits.next_number += 1;
        Listener { milestones: self, key, reached: Arc::clone(waits.signals.entry(key).or_default()) }
    }

    /// Ends the waits whose milestones `node` has reached. The cost does not depend on how many go on waiting.
    pub(crate) fn notify(&self, node: &Node) {
        let mut waits = self.lock();
        let mut reached = Vec::new();
        let mut from = Milestone::Synced;
        while let Some((&(milestone, number), _)) = waits.signals.range((from, 0)..).next() {
            if milestone.is_reached(node) {
                reached.extend(waits.signals.remove(&(milestone, number)));
            } else {
                from = milestone.next_independent();
            }
        }

        drop(waits);
        for signal in &reached {
            signal.raise();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waits> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One wait. Dropping it ends the registration.
pub(crate) struct Listener<'a> {
    milestones: &'a Milestones,
    key: (Milestone, u64),
    pub(crate) reached: Arc<Signal>,
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        self.milestones.lock().signals.remove(&self.key);
    }
}
