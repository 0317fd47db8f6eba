//! Tracks whether each seed answers.

mod first;
mod verdicts;

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use litemap::LiteMap;
use tidings_core::{Address, DialFailure, Outcome};

/// The log warns about a seed after this many consecutive failures, then after four times as many, and so on.
const WARNED_AFTER: u32 = 4;

/// One of the node's seeds and its state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Seed {
    /// The seed's address.
    pub address: Address,
    /// The outcome of the last attempt to reach it.
    pub state: SeedState,
    /// When another node last answered at this address. `None` if none has since this node started.
    pub answered: Option<Instant>,
    /// Why the last attempts failed, in the same form as for members. `None` if the last attempt succeeded, or there
    /// was none.
    pub failure: Option<DialFailure>,
}

/// The outcome of the last attempt to reach a seed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeedState {
    /// Not dialled yet. Nodes dial seeds only when they need them.
    #[default]
    Untried,
    /// Another node of the cluster answered.
    Reachable,
    /// The address belongs to this node. This is normal when all nodes share one list of seeds.
    ThisNode,
    /// No node of this cluster answered.
    Unreachable {
        /// Why the last attempt failed. The text begins with that of the [`Outcome`] in [`Seed::failure`].
        reason: String,
        /// When the first of the consecutive failures occurred.
        since: Instant,
        /// The number of failures since the last success.
        consecutive_failures: u32,
    },
}

/// Formats up to ten unreachable seeds with their reasons, as a suffix for an error text.
pub(crate) fn failures(seeds: &[Seed]) -> String {
    const MAX_LISTED: usize = 10;
    let failed = seeds.iter().filter_map(|seed| match &seed.state {
        SeedState::Unreachable { reason, .. } => Some(format!("; seed {} failed: {reason}", seed.address)),
        _ => None,
    });
    failed.take(MAX_LISTED).collect()
}

/// How a dial of a seed ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DialResult<'a> {
    Answered,
    ThisNode,
    Failed { outcome: Outcome, reason: &'a str },
}

/// A change in a seed's state that should be logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    Unreachable { reason: String, consecutive_failures: u32 },
    ReachableAgain,
}

/// The results of dialling seeds, by address.
#[derive(Debug, Default)]
pub(crate) struct Seeds {
    records: Mutex<LiteMap<Address, Record>>,
    /// Whether members that an earlier run knew may still answer.
    expects_members: AtomicBool,
}

#[derive(Clone, Debug, Default)]
struct Record {
    state: SeedState,
    answered: Option<Instant>,
    /// The outcome and time of the last dial, if it failed.
    failed: Option<(Outcome, Instant)>,
}

impl Seeds {
    /// Records how a dial of a seed ended.
    pub(crate) fn dialled(&self, now: Instant, seed: &Address, dialled: DialResult<'_>) -> Option<Transition> {
        let mut records = self.lock();
        let record = records.entry(seed.clone()).or_default();
        record.failed = None;
        match dialled {
            DialResult::Answered => {
                record.answered = Some(now);
                let before = std::mem::replace(&mut record.state, SeedState::Reachable);
                match before {
                    SeedState::Unreachable { consecutive_failures: WARNED_AFTER.., .. } => {
                        Some(Transition::ReachableAgain)
                    }
                    _ => None,
                }
            }
            DialResult::ThisNode => {
                record.state = SeedState::ThisNode;
                None
            }
            DialResult::Failed { outcome, reason } => {
                record.failed = Some((outcome, now));
                record.fail(now, reason)
            }
        }
    }

    /// Returns whether another node has ever answered at one of the seeds.
    pub(crate) fn have_answered(&self) -> bool {
        self.lock().values().any(|record| record.answered.is_some())
    }

    /// Drops the records of all addresses that are not in `seeds`.
    pub(crate) fn keep(&self, seeds: &[Address]) {
        self.lock().retain(|address, _| seeds.contains(address));
    }

    /// Returns the records of these seeds, in their order.
    pub(crate) fn read(&self, now: Instant, seeds: &[Address]) -> Vec<Seed> {
        let records = self.lock();
        seeds.iter().map(|address| records.get(address).cloned().unwrap_or_default().into_seed(now, address)).collect()
    }

    fn lock(&self) -> MutexGuard<'_, LiteMap<Address, Record>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Record {
    fn fail(&mut self, now: Instant, reason: &str) -> Option<Transition> {
        let (since, before) = match self.state {
            SeedState::Unreachable { since, consecutive_failures, .. } => (since, consecutive_failures),
            _ => (now, 0),
        };

        let reason = reason.to_owned();
        let consecutive_failures = before.saturating_add(1);
        self.state = SeedState::Unreachable { reason: reason.clone(), since, consecutive_failures };

        let should_log = consecutive_failures >= WARNED_AFTER
            && consecutive_failures.is_power_of_two()
            && consecutive_failures.ilog2() % 2 == 0;
        if should_log { Some(Transition::Unreachable { reason, consecutive_failures }) } else { None }
    }

    fn into_seed(self, now: Instant, address: &Address) -> Seed {
        let Record { state, answered, failed } = self;
        let failure = match (&state, failed) {
            (SeedState::Unreachable { consecutive_failures, .. }, Some((outcome, at))) => {
                Some(DialFailure::new(outcome, now.saturating_duration_since(at), *consecutive_failures))
            }
            _ => None,
        };
        Seed { address: address.clone(), state, answered, failure }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const REFUSED: DialResult<'static> = DialResult::Failed { outcome: Outcome::Refused, reason: "connection refused" };

    fn seed() -> Address {
        Address::new("seed.example", 7000)
    }

    #[test]
    fn failing_seed_is_logged_with_backoff_until_it_answers() {
        let (seeds, start) = (Seeds::default(), Instant::now());
        let told: Vec<u32> = (1..=300)
            .filter(|_| matches!(seeds.dialled(start, &seed(), REFUSED), Some(Transition::Unreachable { .. })))
            .collect();
        assert_eq!(told, [4, 16, 64, 256]);
        let minute = Duration::from_secs(60);
        let read = seeds.read(start + minute, &[seed()]);
        let [
            Seed {
                state: SeedState::Unreachable { reason, since, consecutive_failures }, answered: None, failure, ..
            },
        ] = &read[..]
        else {
            panic!("the seed should be unreachable: {read:?}")
        };
        assert_eq!((reason.as_str(), *since, *consecutive_failures), ("connection refused", start, 300));
        assert_eq!(*failure, Some(DialFailure::new(Outcome::Refused, minute, 300)));

        assert_eq!(seeds.dialled(start, &seed(), DialResult::Answered), Some(Transition::ReachableAgain));
        assert_eq!(seeds.dialled(start, &seed(), DialResult::Answered), None);
        let answers = Seed { address: seed(), state: SeedState::Reachable, answered: Some(start), failure: None };
        assert_eq!(seeds.read(start, &[seed()]), [answers]);
        assert_eq!(seeds.dialled(start, &seed(), REFUSED), None);
        assert_eq!(
            seeds.dialled(start, &seed(), DialResult::Answered),
            None,
            "no recovery is logged without a warning"
        );
    }

    #[test]
    fn seed_failures_exclude_own_address_and_removed_seeds() {
        let (seeds, now) = (Seeds::default(), Instant::now());
        seeds.dialled(now, &seed(), DialResult::ThisNode);
        assert_eq!(seeds.read(now, &[seed()])[0].state, SeedState::ThisNode);
        seeds.keep(&[]);
        assert_eq!(seeds.read(now, &[seed()])[0].state, SeedState::Untried);
    }
}
