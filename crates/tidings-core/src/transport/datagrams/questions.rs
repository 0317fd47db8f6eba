//! Tells a question that was overtaken on its way from one that is replayed.
//!
//! Both have a counter that is not their sender's highest. Jitter reorders questions, and one that must be repeated with
//! a token falls a whole round trip behind.

use alloc::collections::VecDeque;

use crate::basics::time::Instant;
use crate::wire::tidings::{NodeHash, Origin};

/// The number of questions remembered. A node that gets more within seconds takes an overtaken one for a replay.
const MAX_QUESTIONS: usize = 128;

/// The latest questions that this node has accepted, in datagrams or on connections.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Questions {
    /// The arrival, the sender and the counter of each.
    latest: VecDeque<(Instant, NodeHash, u64)>,
    /// The arrival of the last question that is no longer remembered.
    forgotten_at: Option<Instant>,
}

impl Questions {
    pub(super) fn note(&mut self, now: Instant, sender: NodeHash, counter: u64) {
        if self.latest.len() >= MAX_QUESTIONS {
            self.forgotten_at = self.latest.pop_front().map(|(at, ..)| at);
        }
        self.latest.push_back((now, sender, counter));
    }

    pub(super) fn contains(&self, question: Origin) -> bool {
        self.latest.iter().any(|(_, sender, counter)| (*sender, *counter) == (question.sender, question.counter))
    }

    /// Returns whether all questions that have arrived since `time` are remembered.
    pub(super) fn are_complete_since(&self, time: Instant) -> bool {
        self.forgotten_at.is_none_or(|at| at < time)
    }
}
