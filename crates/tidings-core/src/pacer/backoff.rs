//! Tracks which addresses have answered, and when to retry those that have not.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::id::Address;
use crate::basics::rng::Random;
use crate::basics::time::Instant;

/// How often the backoff doubles for an address that has never answered: up to 64 rounds.
const MAX_DOUBLINGS: u32 = 6;

/// How often the backoff doubles for an address that has answered: up to 8 rounds. Its node may be back at any time.
const MAX_DOUBLINGS_ANSWERED: u32 = 3;

/// The backoff applies to a live node that has answered only after this many failures in a row, because the network may
/// be lossy.
const TOLERATED_FAILURES: u32 = 8;

/// The number of dials to unproven addresses that may fail before such dials are rationed.
const UNPROVEN_DIAL_BUDGET: u32 = 16;

/// The allowance regains one dial in this many rounds.
const ROUNDS_PER_DIAL: u64 = 16;

/// The cap on `spent`. Dials that are under way when the allowance runs out still count, up to this total.
const MAX_SPENT: u32 = 2 * UNPROVEN_DIAL_BUDGET;

/// The interval, in rounds, for dropping the records of addresses where no node is known.
const ROUNDS_BETWEEN_PRUNES: u64 = 64;

/// The results of dials to the addresses that this node has learned of.
///
/// Any peer can report members that do not exist, at a third party's addresses. An address is *unproven* until its node
/// has answered there, or has dialled this node from that IP address. Failed dials to unproven addresses use up an
/// allowance. After that, one is allowed every 16 rounds, however many members are invented. In addition, each address
/// that fails backs off, twice as long each time. Seeds are exempt, because the user configured them.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Backoff {
    records: BTreeMap<Address, Record>,
    /// How much of the allowance is used.
    spent: u32,
    /// The latest time at which any backoff ends.
    longest_wait: Instant,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Record {
    has_answered: bool,
    /// Whether the node at this address has dialled this node from the IP address that it advertises.
    has_dialled: bool,
    /// Failures in a row.
    failures: u32,
    not_before: Instant,
}

impl Backoff {
    /// Starts the round with this number. `is_known` says whether a node is known at an address; the records of other
    /// addresses are eventually dropped.
    pub(crate) fn begin_round(&mut self, now: Instant, round: u64, is_known: impl Fn(&Address) -> bool) {
        if round.is_multiple_of(ROUNDS_PER_DIAL) {
            self.spent = self.spent.saturating_sub(1);
        }
        if round.is_multiple_of(ROUNDS_BETWEEN_PRUNES) {
            self.records.retain(|address, record| now < record.not_before || is_known(address));
        }
    }

    /// Records a valid answer from `address`.
    pub(crate) fn answered(&mut self, address: &Address) {
        let record = self.record(address);
        *record = Record { has_answered: true, failures: 0, not_before: Instant::ZERO, ..*record };
    }

    /// Records a valid answer only if `address` already has a record. For use where most dials go to members that have
    /// proved themselves, which need no record.
    pub(crate) fn answered_again(&mut self, address: &Address) {
        if self.records.contains_key(address) {
            self.answered(address);
        }
    }

    /// Records that the known member that advertises `address` has dialled this node from there.
    pub(crate) fn note_inbound(&mut self, address: &Address) {
        self.record(address).has_dialled = true;
    }

    /// Records that a dial to `address` got no valid answer, and starts its backoff.
    pub(crate) fn failed(&mut self, now: Instant, address: &Address, interval: Duration, random: &mut Random) {
        if !self.is_proven(address) {
            self.spent = self.spent.saturating_add(1).min(MAX_SPENT);
        }
        let record = self.record(address);
        let max_doublings = if record.has_answered { MAX_DOUBLINGS_ANSWERED } else { MAX_DOUBLINGS };
        let wait = interval * (1 << record.failures.min(max_doublings));
        record.failures = record.failures.saturating_add(1);
        // Wait 0.5 to 1.5 times as long, so that nodes that failed together do not retry together.
        let not_before = now + wait / 2 + random.within(wait);
        record.not_before = not_before;
        self.longest_wait = self.longest_wait.max(not_before);
    }

    /// Returns whether `address` is backing off and must not be dialled now. A live node that has answered there before
    /// is held back only after `TOLERATED_FAILURES` failures in a row.
    pub(crate) fn is_held_back(&self, now: Instant, address: &Address, is_live: bool) -> bool {
        // Fast path: usually no address is backing off.
        if now >= self.longest_wait {
            return false;
        }
        self.records.get(address).is_some_and(|record| {
            let is_spared = is_live && record.has_answered && record.failures < TOLERATED_FAILURES;
            now < record.not_before && !is_spared
        })
    }

    /// Returns whether the node at `address` has answered there, or has dialled from there.
    pub(crate) fn is_proven(&self, address: &Address) -> bool {
        self.records.get(address).is_some_and(|record| record.has_answered || record.has_dialled)
    }

    /// Returns how many unproven addresses may be dialled now.
    pub(crate) fn allowance(&self) -> usize {
        UNPROVEN_DIAL_BUDGET.saturating_sub(self.spent) as usize
    }

    /// Returns how many dials to `address` have failed in a row.
    pub(crate) fn failures(&self, address: &Address) -> u32 {
        self.records.get(address).map_or(0, |record| record.failures)
    }

    fn record(&mut self, address: &Address) -> &mut Record {
        self.records.entry(address.clone()).or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{random, secs};
    use alloc::format;

    const SECOND: Duration = Duration::from_secs(1);

    fn host(number: u32) -> Address {
        Address::new(format!("10.0.{}.{}", number / 256, number % 256), 7000)
    }

    /// How often a node that dials each second whatever is not held back has dialled after an hour.
    fn dials_in_an_hour(backoff: &mut Backoff, address: &Address, is_live: bool) -> usize {
        let mut random = random(1);
        let mut count = 0;
        for second in 0..3_600 {
            if !backoff.is_held_back(secs(second), address, is_live) {
                backoff.failed(secs(second), address, SECOND, &mut random);
                count += 1;
            }
        }
        count
    }

    #[test]
    fn unresponsive_address_is_dialled_with_growing_backoff() {
        let dialled = dials_in_an_hour(&mut Backoff::default(), &host(1), true);
        assert!((45..=75).contains(&dialled), "{dialled}");
    }

    #[test]
    fn backoff_is_milder_for_proven_addresses_and_live_members() {
        let mut backoff = Backoff::default();
        backoff.answered(&host(1));
        for _ in 1..TOLERATED_FAILURES {
            backoff.failed(secs(10), &host(1), SECOND, &mut random(1));
            assert!(!backoff.is_held_back(secs(10), &host(1), true));
            assert!(backoff.is_held_back(secs(10), &host(1), false));
        }
        backoff.failed(secs(10), &host(1), SECOND, &mut random(1));
        assert!(backoff.is_held_back(secs(10), &host(1), true));
        let dialled = dials_in_an_hour(&mut backoff, &host(1), false);
        assert!((400..=500).contains(&dialled), "{dialled}");
        backoff.answered(&host(1));
        assert!(!backoff.is_held_back(secs(3_600), &host(1), false));
    }

    #[test]
    fn dials_to_unproven_addresses_are_bounded() {
        let (mut backoff, mut random, mut dialled) = (Backoff::default(), random(1), 0);
        for round in 0..3_600 {
            backoff.begin_round(secs(round), round, |_| false);
            // Addresses that nobody has heard of before, in each round.
            for _ in 0..backoff.allowance().min(3) {
                dialled += 1;
                backoff.failed(secs(round), &host(dialled), SECOND, &mut random);
            }
        }
        assert!(dialled <= UNPROVEN_DIAL_BUDGET + 3_600 / 16 + 3, "{dialled}");
        assert!(backoff.records.len() < 64, "{} are remembered", backoff.records.len());
    }

    #[test]
    fn failure_allowance_exempts_inbound_addresses_and_caps_its_debt() {
        let mut backoff = Backoff::default();
        backoff.note_inbound(&host(1));
        backoff.failed(secs(1), &host(1), SECOND, &mut random(1));
        assert_eq!(backoff.allowance(), UNPROVEN_DIAL_BUDGET as usize);
        assert!(backoff.is_held_back(secs(1), &host(1), true), "it waits all the same");
        for number in 2..1_000 {
            backoff.failed(secs(1), &host(number), SECOND, &mut random(1));
        }
        assert_eq!((backoff.allowance(), backoff.spent), (0, MAX_SPENT));
    }
}
