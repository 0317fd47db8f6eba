//! Dials seeds one after another until one answers.

use alloc::vec::Vec;
use core::time::Duration;

use crate::id::Address;
use crate::time::Instant;

/// A seed has so long to answer before others are dialled as well.
const STEP: Duration = Duration::from_millis(150);

/// The maximum number of seeds that one round dials.
const MOST_A_ROUND: usize = 16;

/// The seeds that a node without a live peer still has to dial in this round.
///
/// The first seed that answers is enough, and most seeds answer at once. So the node dials one seed, and after each
/// [`STEP`] without an answer twice as many as before. That finds the only one of 16 that runs within 0.6 s, and a
/// thousand nodes that start together dial each seed at most once a round, as if it were the only one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct SeedSearch {
    /// In the order in which they are dialled.
    waiting: Vec<Address>,
    next_at: Instant,
    /// How many have been dialled in this round.
    dialled: usize,
}

impl SeedSearch {
    /// Begins a round, which has dialled so many seeds already. `seeds` are the others, in random order.
    pub(crate) fn begin(&mut self, now: Instant, dialled: usize, mut seeds: Vec<Address>) {
        seeds.truncate(MOST_A_ROUND - dialled.min(MOST_A_ROUND));
        let next_at = if dialled == 0 { now } else { now + STEP };
        *self = SeedSearch { waiting: seeds, next_at, dialled };
    }

    /// A node has answered.
    pub(crate) fn end(&mut self) {
        self.waiting.clear();
    }

    /// A seed has failed to answer, so the next one need not wait.
    pub(crate) fn hurry(&mut self, now: Instant) {
        self.next_at = self.next_at.min(now);
    }

    /// When to dial the next seeds.
    pub(crate) fn due(&self) -> Option<Instant> {
        (!self.waiting.is_empty()).then_some(self.next_at)
    }

    /// The seeds to dial now.
    pub(crate) fn next(&mut self, now: Instant) -> Vec<Address> {
        if self.due().is_none_or(|due| now < due) {
            return Vec::new();
        }
        let count = self.dialled.max(1).min(self.waiting.len());
        self.dialled += count;
        self.next_at = now + STEP;
        self.waiting.drain(..count).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::vec;

    fn seeds(count: usize) -> Vec<Address> {
        (0..count).map(|number| Address::new(format!("10.0.0.{number}"), 7000)).collect()
    }

    fn start() -> Instant {
        Instant::from_secs(10)
    }

    /// How many seeds are dialled at each instant, in ms after the start.
    fn plan(search: &mut SeedSearch) -> Vec<(u128, usize)> {
        let mut plan = Vec::new();
        while let Some(due) = search.due() {
            plan.push((due.saturating_duration_since(start()).as_millis(), search.next(due).len()));
        }
        plan
    }

    #[test]
    fn each_step_without_an_answer_doubles_the_seeds_that_were_dialled() {
        let mut search = SeedSearch::default();
        search.begin(start(), 0, seeds(10));
        assert_eq!(plan(&mut search), [(0, 1), (150, 1), (300, 2), (450, 4), (600, 2)]);
        search.begin(start(), 0, seeds(100));
        assert_eq!(plan(&mut search), [(0, 1), (150, 1), (300, 2), (450, 4), (600, 8)]);
        search.begin(start(), 1, seeds(100));
        assert_eq!(plan(&mut search), [(150, 1), (300, 2), (450, 4), (600, 8)]);
    }

    #[test]
    fn a_failure_brings_the_next_seed_at_once_and_an_answer_ends_the_search() {
        let mut search = SeedSearch::default();
        search.begin(start(), 0, seeds(5));
        assert_eq!(search.next(start()), seeds(1));
        assert_eq!(search.next(start()), vec![]);
        search.hurry(start());
        assert_eq!(search.next(start()).len(), 1);
        search.end();
        search.hurry(start());
        assert_eq!((search.due(), search.next(start() + STEP)), (None, vec![]));
    }
}
