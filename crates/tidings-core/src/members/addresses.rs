//! Finds members by address.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::basics::id::Address;
use crate::basics::id::hash::Mixer;
use crate::members::positions::short;

/// An index from addresses to member positions. Runs of one node share an address, and so may nodes behind one host
/// name. Adding, removing and moving a peer take logarithmic time, however many claim the same address.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Addresses {
    hash_seed: u64,
    /// Keyed by the hash of the address, which is smaller and faster to compare than the address.
    positions: BTreeSet<(u64, u32)>,
}

impl Addresses {
    /// `hash_seed` keeps peers from choosing addresses that collide.
    pub(super) fn new(hash_seed: u64) -> Addresses {
        Addresses { hash_seed, positions: BTreeSet::new() }
    }

    fn hash(&self, address: &Address) -> u64 {
        let mut mixer = Mixer::with_seed(self.hash_seed);
        mixer.bytes(address.host_bytes());
        mixer.number(address.port().into());
        mixer.finish()
    }

    /// Adds the peer at `position` under `address`.
    pub(super) fn insert(&mut self, address: &Address, position: usize) {
        self.positions.insert((self.hash(address), short(position)));
    }

    pub(super) fn remove(&mut self, address: &Address, position: usize) {
        self.positions.remove(&(self.hash(address), short(position)));
    }

    /// Returns the positions of the peers at this address, in order. Hashes can collide, so the caller must compare the
    /// addresses.
    pub(super) fn at(&self, address: &Address) -> impl Iterator<Item = usize> {
        let hash = self.hash(address);
        self.positions.range((hash, 0)..=(hash, u32::MAX)).map(|(_, position)| *position as usize)
    }

    /// Returns the position of one wanted peer for each address, in order.
    pub(super) fn one_of_each(&self, is_wanted: impl Fn(usize) -> bool) -> impl Iterator<Item = usize> {
        let mut last_hash = None;
        let mut positions = Vec::new();
        for &(hash, position) in &self.positions {
            if is_wanted(position as usize) && last_hash != Some(hash) {
                last_hash = Some(hash);
                positions.push(position);
            }
        }
        positions.sort_unstable();
        positions.into_iter().map(|position| position as usize)
    }

    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A recording contains these hashes, and may be replayed on another machine.
    #[test]
    fn address_hash_is_the_same_on_every_machine() {
        assert_eq!(Addresses::new(7).hash(&Address::new("10.0.0.1", 7000)), 0x3339_c4fa_bd50_8e4b);
    }
}
