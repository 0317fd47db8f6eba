//! The members of a slice in the order of their hashes, and the short names that two nodes derive from it.
//!
//! Protocol: `owner-names`.

use alloc::vec::Vec;

use crate::basics::id::Run;
use crate::dialect::tidings::membership::table::{MEMBERS_PER_SLICE, Table};
use crate::dialect::tidings::membership::tag_of;
use crate::wire::tidings::{Lists, MAX_LIST_ITEMS, NodeHash, Slice};

/// A member of a slice, and the version up to which this node holds its key-values.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct Replica {
    pub(in super::super) hash: NodeHash,
    pub(in super::super) run: Run,
    pub(super) version: u64,
}

impl Replica {
    fn tag(&self) -> u64 {
        tag_of(self.hash, self.run)
    }

    /// Returns this member's part of the roster's sum: the two halves of a product of its tag, folded together.
    fn checksum(&self) -> u64 {
        let product = u128::from(self.tag()) * 0x9e37_79b9_7f4a_7c15;
        u64::try_from(((product >> 64) ^ product) & u128::from(u64::MAX)).unwrap_or_default()
    }
}

/// The members of a slice. A member's *place* is its index.
#[derive(Clone, Debug)]
pub(in super::super) struct Roster {
    slice: Slice,
    pub(super) replicas: Vec<Replica>,
    /// The sum over the members, if owners are named by place.
    sum: Option<u64>,
}

impl Roster {
    /// Lists the members of `slice`, to be named by place.
    pub(super) fn of(table: &Table, slice: Slice) -> Roster {
        let mut replicas = Vec::with_capacity(table.live().min(MEMBERS_PER_SLICE));
        for (hash, run, version) in table.slice(slice).take(MAX_LIST_ITEMS) {
            replicas.push(Replica { hash, run, version });
        }
        let sum = replicas.iter().map(Replica::checksum).fold(0, u64::wrapping_add);
        Roster { slice, replicas, sum: Some(sum) }
    }

    /// Lists the members that a peer's `lists` are about. They are named by place if both nodes have the same, and
    /// otherwise by tag.
    pub(in super::super) fn for_reading(table: &Table, lists: &Lists) -> Roster {
        let mut roster = Roster::of(table, lists.slice);
        if roster.sum != lists.sum {
            roster.sum = None;
        }
        roster
    }

    pub(in super::super) fn len(&self) -> usize {
        self.replicas.len()
    }

    /// Returns whether this roster tells what the names in `lists` stand for.
    pub(in super::super) fn can_read(&self, lists: &Lists) -> bool {
        self.sum == lists.sum
    }

    pub(super) fn is_by_place(&self) -> bool {
        self.sum.is_some()
    }

    /// Returns empty lists that use this roster's names.
    pub(super) fn lists(&self) -> Lists {
        Lists::new(self.slice, self.sum)
    }

    /// Returns the name that lists use for the member at `place`.
    pub(super) fn name(&self, place: usize) -> u64 {
        debug_assert!(place < self.len(), "the place is not of this roster");
        if self.is_by_place() { place as u64 } else { self.replicas.get(place).map_or(0, Replica::tag) }
    }

    /// Returns the member with this name, and its place.
    pub(in super::super) fn find(&self, name: u64) -> Option<(usize, Replica)> {
        let place = if self.is_by_place() { usize::try_from(name).ok()? } else { self.place_of_tag(name)? };
        Some((place, *self.replicas.get(place)?))
    }

    fn place_of_tag(&self, tag: u64) -> Option<usize> {
        // The upper half of a tag is that of the hash, by which the roster is sorted.
        let prefix = tag >> 32;
        let first = self.replicas.partition_point(|replica| replica.hash.0 >> 32 < prefix);
        let mut alike = self.replicas.iter().skip(first).take_while(|replica| replica.hash.0 >> 32 == prefix);
        Some(first + alike.position(|replica| replica.tag() == tag)?)
    }
}
