//! Dials seeds one after another until one answers.
//!
//! Protocol: `seed-search`.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::Address;
use crate::basics::time::Instant;

/// How long to wait for a seed's answer before dialling further seeds.
const STEP: Duration = Duration::from_millis(150);

/// The seeds that a node without a live peer still has to dial in this round.
///
/// One answering seed is enough, and most seeds answer at once. So the node dials one seed, and doubles the total after
/// each [`STEP`] without an answer. That finds the only running seed of 16 within 0.6 s. A thousand nodes that start
/// together each dial a seed at most once per round, as they would a single seed.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct SeedSearch {
    /// The remaining seeds, in dialling order.
    waiting: Vec<Address>,
    next_at: Instant,
    /// The number of seeds dialled in this round.
    dialled: usize,
}

impl SeedSearch {
    /// Starts the search for a round that has already dialled `dialled` seeds. `seeds` are the others, in random order.
    pub(crate) fn begin(&mut self, now: Instant, dialled: usize, seeds: Vec<Address>) {
        let next_at = if dialled == 0 { now } else { now + STEP };
        *self = SeedSearch { waiting: seeds, next_at, dialled };
    }

    /// Drops the waiting seeds that are not among `seeds`.
    pub(crate) fn keep(&mut self, seeds: &[Address]) {
        self.waiting.retain(|seed| seeds.contains(seed));
    }

    /// Ends the search, because a node has answered.
    pub(crate) fn end(&mut self) {
        self.waiting.clear();
    }

    /// Makes the next seeds due at once, because a dial has failed.
    pub(crate) fn hurry(&mut self, now: Instant) {
        self.next_at = self.next_at.min(now);
    }

    /// Returns when to dial the next seeds.
    pub(crate) fn due(&self) -> Option<Instant> {
        if self.waiting.is_empty() { None } else { Some(self.next_at) }
    }

    /// Removes and returns the seeds to dial now.
    pub(crate) fn next(&mut self, now: Instant) -> Vec<Address> {
        if self.due().is_none_or(|due| now < due) {
            return Vec::new();
        }
        let count = self.dialled.max(1).min(self.waiting.len());
        self.dialled = self.dialled.saturating_add(count);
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
    fn seed_search_doubles_its_dials_while_unanswered() {
        let mut search = SeedSearch::default();
        search.begin(start(), 0, seeds(10));
        assert_eq!(plan(&mut search), [(0, 1), (150, 1), (300, 2), (450, 4), (600, 2)]);
        search.begin(start(), 0, seeds(16));
        assert_eq!(plan(&mut search), [(0, 1), (150, 1), (300, 2), (450, 4), (600, 8)]);
        search.begin(start(), 1, seeds(15));
        assert_eq!(plan(&mut search), [(150, 1), (300, 2), (450, 4), (600, 8)]);
    }

    #[test]
    fn seed_search_advances_on_failure_and_ends_on_answer() {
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
