//! Chooses the own key under which a write is published.
//!
//! Each own key leaves a tombstone at every member for hours. So these keys are numbered and reused, instead of named
//! after the map's keys.

use alloc::vec::Vec;
use core::time::Duration;

use super::entry::hash;
use crate::basics::time::Instant;

/// The most own keys that a writer ever uses.
const MAX_SLOTS: usize = 4_096;

/// How long gossip has to spread a write before another key may take its slot.
pub(crate) const REUSE_AFTER: Duration = Duration::from_secs(5);

/// For each slot, the hash of the key that it was last used for, and when.
#[derive(Debug, Default)]
pub(super) struct Slots(Vec<(u64, Instant)>);

impl Slots {
    /// Takes the slot for a write of `key`. Returns `None` if all are in use.
    pub(super) fn take(&mut self, now: Instant, key: &str) -> Option<usize> {
        let key = hash(key);
        let same = self.0.iter().position(|(held, _)| *held == key);
        match same.or_else(|| self.0.iter().position(|(_, used_at)| *used_at + REUSE_AFTER <= now)) {
            Some(slot) => {
                self.0[slot] = (key, now);
                Some(slot)
            }
            None if self.0.len() < MAX_SLOTS => {
                self.0.push((key, now));
                Some(self.0.len() - 1)
            }
            None => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn writer_of_ever_new_keys_reuses_its_slots() {
        let mut slots = Slots::default();
        for number in 0..1_000 {
            let slot = slots.take(Instant::ZERO + Duration::from_millis(50 * number), &number.to_string());
            assert!(slot.unwrap() < 100);
        }
    }

    #[test]
    fn burst_takes_no_more_than_all_slots() {
        let mut slots = Slots((1..MAX_SLOTS as u64).map(|key| (key, Instant::ZERO)).collect());
        let taken = ["last", "more", "last"].map(|key| slots.take(Instant::ZERO, key));
        assert_eq!(taken, [Some(MAX_SLOTS - 1), None, Some(MAX_SLOTS - 1)]);
    }
}
