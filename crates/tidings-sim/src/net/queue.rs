//! The queue of future events.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use tidings_core::Instant;

#[derive(Debug)]
struct Scheduled<H> {
    at: Instant,
    /// Breaks ties: of two simultaneous events, the one scheduled first happens first.
    sequence: u64,
    event: H,
}

impl<H> PartialEq for Scheduled<H> {
    fn eq(&self, other: &Scheduled<H>) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<H> Eq for Scheduled<H> {}

impl<H> PartialOrd for Scheduled<H> {
    fn partial_cmp(&self, other: &Scheduled<H>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<H> Ord for Scheduled<H> {
    fn cmp(&self, other: &Scheduled<H>) -> Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

/// A queue of future events, ordered by time. Events at the same time keep the order in which they were added.
#[derive(Debug)]
pub struct Queue<H> {
    heap: BinaryHeap<Reverse<Scheduled<H>>>,
    sequence: u64,
}

impl<H> Default for Queue<H> {
    fn default() -> Queue<H> {
        Queue { heap: BinaryHeap::new(), sequence: 0 }
    }
}

impl<H> Queue<H> {
    /// Schedules an event at `at`.
    pub fn push(&mut self, at: Instant, event: H) {
        self.sequence += 1;
        self.heap.push(Reverse(Scheduled { at, sequence: self.sequence, event }));
    }

    /// Removes and returns the next event with its time, unless it is later than `until`.
    pub fn pop(&mut self, until: Instant) -> Option<(Instant, H)> {
        if self.heap.peek()?.0.at > until {
            return None;
        }
        self.heap.pop().map(|Reverse(next)| (next.at, next.event))
    }
}
