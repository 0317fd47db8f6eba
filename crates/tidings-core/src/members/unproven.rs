//! The nodes that have never been live here, by the source of the report and in order of arrival.

use alloc::collections::{BTreeMap, BTreeSet};

use foldhash::fast::FixedState;
use indexmap::IndexMap;

use crate::basics::compact;
use crate::exchange::Source;
use crate::members::positions::short;

/// The eviction order of a node that was never live here: a sequence number, with the highest bit set if the node spoke
/// for itself. The lowest is evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct EvictionKey(u64);

impl EvictionKey {
    const SPOKE: u64 = 1 << 63;
}

/// The positions of one source's nodes, in eviction order.
type EvictionOrder = BTreeMap<EvictionKey, u32>;

/// The nodes that were never live here, by their positions among the members. All operations are logarithmic.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Unproven {
    /// This node chooses the positions, so peers cannot force hash collisions.
    #[cfg_attr(feature = "record", serde(with = "crate::members::in_order"))]
    all: IndexMap<u32, (Source, EvictionKey), FixedState>,
    by_source: BTreeMap<Source, EvictionOrder>,
    /// The sources, ordered by their number of nodes.
    sizes: BTreeSet<(usize, Source)>,
    /// The sources, ordered by their lowest eviction key.
    firsts: BTreeSet<(EvictionKey, Source)>,
    last: u64,
}

impl Unproven {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn reserve(&mut self, more: usize) {
        self.all.reserve(more);
    }

    /// Adds a node with the next sequence number.
    pub(super) fn insert(&mut self, source: Source, spoke: bool, position: usize) {
        self.last += 1;
        let position = short(position);
        let key = EvictionKey(self.last | if spoke { EvictionKey::SPOKE } else { 0 });
        self.all.insert(position, (source, key));
        self.change(source, |order| _ = order.insert(key, position));
    }

    /// Removes a node, if present, and returns the host that reported it.
    pub(super) fn remove(&mut self, position: usize) -> Option<Source> {
        let (source, key) = self.all.swap_remove(&short(position))?;
        self.change(source, |order| _ = order.remove(&key));
        Some(source)
    }

    /// Changes the eviction order of one source, and updates `sizes` and `firsts`.
    fn change(&mut self, source: Source, act: impl FnOnce(&mut EvictionOrder)) {
        let summary = |order: &EvictionOrder| Some((*order.first_key_value()?.0, order.len()));
        let order = self.by_source.entry(source).or_default();
        let before = summary(order);
        act(order);
        let after = summary(order);

        if let Some((first, len)) = before {
            self.sizes.remove(&(len, source));
            if after.is_none_or(|(now_first, _)| now_first != first) {
                self.firsts.remove(&(first, source));
            }
        }
        if let Some((first, len)) = after {
            self.sizes.insert((len, source));
            if before.is_none_or(|(former, _)| former != first) {
                self.firsts.insert((first, source));
            }
        } else {
            self.by_source.remove(&source);
        }
    }

    /// Mirrors a swap-remove in the table: the member at `position` is gone, and the one at `last` has moved there.
    pub(super) fn swap_removed(&mut self, position: usize, last: usize) {
        self.remove(position);
        if let Some((source, key)) = self.all.swap_remove(&short(last)) {
            self.all.insert(short(position), (source, key));
            self.change(source, |order| _ = order.insert(key, short(position)));
        }
    }

    fn len_of(&self, source: Source) -> usize {
        self.by_source.get(&source).map_or(0, EvictionOrder::len)
    }

    fn first_of(&self, source: Source) -> Option<usize> {
        self.by_source.get(&source)?.values().next().map(|position| *position as usize)
    }

    /// Returns the first node of the largest source, if that has at least two nodes more than `source`.
    pub(super) fn first_of_larger(&self, source: Source) -> Option<usize> {
        let (most, largest) = self.sizes.last()?;
        if *most <= self.len_of(source) + 1 {
            return None;
        }
        self.first_of(*largest)
    }

    /// Returns the first node in eviction order, or the first of `source`'s own if no source has more nodes.
    pub(super) fn first_beside(&self, source: Source) -> Option<usize> {
        let has_most = self.sizes.last().is_some_and(|(most, _)| *most == self.len_of(source));
        if has_most { self.first_of(source) } else { self.first_of(self.firsts.first()?.1) }
    }

    pub(super) fn contains(&self, position: usize) -> bool {
        self.all.contains_key(&short(position))
    }

    /// Returns whether the indexes agree with each other, for `invariants`.
    pub(super) fn is_consistent(&self) -> bool {
        let sizes = self.by_source.iter().map(|(source, order)| (order.len(), *source));
        let firsts = self.by_source.iter().filter_map(|(source, order)| Some((*order.first_key_value()?.0, *source)));
        let is_indexed = |(position, (source, key)): (&u32, &(Source, EvictionKey))| {
            self.by_source.get(source).is_some_and(|order| order.get(key) == Some(position))
        };
        self.firsts == compact::collect(firsts)
            && self.sizes == compact::collect(sizes)
            && self.by_source.values().map(EvictionOrder::len).sum::<usize>() == self.all.len()
            && self.all.iter().all(is_indexed)
    }

    /// Returns the highest counter value, so that a restore can reject one that might overflow.
    #[cfg(feature = "record")]
    pub(super) fn highest_number(&self) -> u64 {
        self.all.values().map(|(_, key)| key.0 & !EvictionKey::SPOKE).max().unwrap_or(0).max(self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_picks_a_larger_source_or_else_its_own() {
        let (one, two) = (Source::of_host(0, "one"), Source::of_host(0, "two"));
        let mut unproven = Unproven::default();
        assert_eq!(unproven.first_of_larger(one), None);
        (0..5).for_each(|position| unproven.insert(one, false, position));
        assert_eq!(unproven.first_of_larger(one), None);
        assert_eq!(unproven.first_beside(one), Some(0));
        assert_eq!(unproven.first_of_larger(two), Some(0));
        (10..13).for_each(|position| unproven.insert(two, false, position));
        assert_eq!(unproven.first_of_larger(two), Some(0));
        assert_eq!((unproven.remove(0), unproven.remove(0)), (Some(one), None));
        assert!(unproven.is_consistent() && unproven.contains(1) && !unproven.contains(0));
        assert_eq!(unproven.first_of_larger(two), None, "four and three: one more would only turn them around");
        assert_eq!(unproven.first_beside(two), Some(1));
        (0..5).for_each(|position| _ = unproven.remove(position));
        assert!(unproven.is_consistent() && unproven.len() == 3);
        assert_eq!(unproven.first_of_larger(one), Some(10));
        assert_eq!(unproven.first_beside(two), Some(10), "its own: nobody has more");
        // A node that spoke for itself is evicted last.
        unproven.insert(two, true, 13);
        assert_eq!(unproven.first_beside(two), Some(10));
    }

    #[test]
    fn unproven_entry_survives_a_position_change() {
        let one = Source::of_host(0, "one");
        let mut unproven = Unproven::default();
        (0..3).for_each(|position| unproven.insert(one, false, position));
        unproven.swap_removed(0, 2);
        assert!(unproven.is_consistent() && unproven.contains(0) && !unproven.contains(2));
        assert_eq!(unproven.first_beside(one), Some(1), "the one that has moved came last");
        // First remove a proven node, so that an unproven one moves. Then remove an unproven node that is itself last.
        unproven.swap_removed(7, 1);
        assert!(unproven.is_consistent() && unproven.contains(7) && unproven.len() == 2);
        unproven.swap_removed(7, 7);
        assert!(unproven.is_consistent() && unproven.len() == 1);
    }
}
