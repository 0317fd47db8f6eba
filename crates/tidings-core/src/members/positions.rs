//! A set of positions in the table of members.

use alloc::vec::Vec;

/// Narrows a position, or an index plus one, for storage. There are never so many members that it does not fit.
pub(super) fn short(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// A set of member positions. Insertion, removal and random access take constant time. The order is the same on every
/// machine.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Positions {
    list: Vec<u32>,
    /// For each position, its index in `list` plus one; 0 if it is not in the set.
    indexes: Vec<u32>,
}

impl Positions {
    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn contains(&self, position: usize) -> bool {
        self.indexes.get(position).is_some_and(|index| *index > 0)
    }

    /// Inserts or removes a position.
    #[inline]
    pub(super) fn set(&mut self, position: usize, is_in: bool) {
        if self.contains(position) == is_in {
            return;
        }
        if is_in { self.insert(position) } else { self.remove(position) }
    }

    fn insert(&mut self, position: usize) {
        if self.indexes.len() <= position {
            self.indexes.resize(position + 1, 0);
        }
        self.list.push(short(position));
        self.indexes[position] = short(self.list.len());
    }

    fn remove(&mut self, position: usize) {
        let Some(kept) = self.indexes.get_mut(position).map(core::mem::take) else { return };
        let index = kept as usize;
        if index == 0 || index > self.list.len() {
            return;
        }
        self.list.swap_remove(index - 1);
        if let Some(moved) = self.list.get(index - 1).and_then(|moved| self.indexes.get_mut(*moved as usize)) {
            *moved = kept;
        }
    }

    /// Mirrors a swap-remove in the table: the member at `position` is gone, and the one at `last` has moved there.
    pub(super) fn swap_removed(&mut self, position: usize, last: usize) {
        let was_in = position != last && self.contains(last);
        self.set(last, false);
        self.set(position, was_in);
        self.indexes.truncate(last);
    }

    /// Returns the position at `index`.
    pub(super) fn get(&self, index: usize) -> Option<usize> {
        self.list.get(index).map(|position| *position as usize)
    }

    /// Swaps the entries at indexes `a` and `b`.
    pub(super) fn swap(&mut self, a: usize, b: usize) {
        let (Some(at_a), Some(at_b)) = (self.get(a), self.get(b)) else { return };
        self.list.swap(a, b);
        for (position, index) in [(at_a, b), (at_b, a)] {
            if let Some(kept) = self.indexes.get_mut(position) {
                *kept = short(index + 1);
            }
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        self.list.iter().map(|position| *position as usize)
    }

    /// Iterates over all positions once, starting at `index` and wrapping around.
    pub(super) fn iter_from(&self, index: usize) -> impl Iterator<Item = usize> {
        let (before, after) = self.list.split_at(index.min(self.list.len()));
        after.iter().chain(before).map(|position| *position as usize)
    }

    /// Returns whether the set has no duplicates and `indexes` matches `list`, for `invariants`.
    pub(super) fn is_consistent(&self) -> bool {
        let is_indexed =
            |(index, position): (usize, &u32)| self.indexes.get(*position as usize) == Some(&short(index + 1));
        self.list.iter().enumerate().all(is_indexed)
            && self.indexes.iter().filter(|index| **index > 0).count() == self.list.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn with(positions: &[usize]) -> Positions {
        let mut set = Positions::default();
        positions.iter().for_each(|position| set.set(*position, true));
        set
    }

    fn sorted(set: &Positions) -> Vec<usize> {
        assert!(set.is_consistent(), "{set:?}");
        let mut list: Vec<usize> = set.iter().collect();
        list.sort_unstable();
        list
    }

    #[test]
    fn position_set_keeps_entries_until_removed() {
        let mut set = with(&[7, 0, 3, 7]);
        assert_eq!((sorted(&set), set.len(), set.contains(3), set.contains(4)), (vec![0, 3, 7], 3, true, false));
        set.set(0, false);
        set.set(4, false);
        set.set(4_000, false);
        assert_eq!(sorted(&set), [3, 7]);
        set.swap(0, 1);
        set.swap(1, 9);
        assert_eq!(sorted(&set), [3, 7]);
    }

    #[test]
    fn removal_moves_the_last_member_into_the_gap() {
        let removed = |positions: &[usize], position| {
            let mut set = with(positions);
            set.swap_removed(position, 9);
            sorted(&set)
        };
        assert_eq!(removed(&[2, 5, 9], 2), [2, 5]);
        assert_eq!(removed(&[5, 9], 2), [2, 5]);
        assert_eq!(removed(&[2, 5], 2), [5]);
        assert_eq!(removed(&[5], 2), [5]);
        assert_eq!(removed(&[5, 9], 9), [5]);
    }

    #[test]
    fn iteration_from_any_offset_visits_every_position() {
        let set = with(&[4, 2, 6]);
        for index in 0..5 {
            let mut all: Vec<usize> = set.iter_from(index).collect();
            assert_eq!(all.first(), Some(&[4, 2, 6, 4, 4][index]));
            all.sort_unstable();
            assert_eq!(all, [2, 4, 6]);
        }
    }
}
