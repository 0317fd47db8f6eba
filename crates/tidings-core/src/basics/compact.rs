//! Sorts and collects with little machine code.
//!
//! The standard library compiles about 8 kB for each call of a sort, and as much for each `collect` into a B-tree, which
//! sorts too. These functions are slower, so the few sorts that show in a profile do not use them.
//!
//! Likewise, each type of B-tree costs about 15 kB. So a table that is small, seldom changed or scanned anyway is a
//! `LiteMap`: a sorted vector, which iterates in the same order.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::mem;

/// Like [`Iterator::collect`], but inserts one item at a time.
pub fn collect<T, C: Default + Extend<T>>(items: impl Iterator<Item = T>) -> C {
    let mut collection = C::default();
    collection.extend(items);
    collection
}

/// Sorts by `key`. Equal items keep their order.
pub fn sort_by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    sort_by(items, |a, b| key(a).cmp(&key(b)));
}

/// Sorts by `compare`. Equal items keep their order.
pub fn sort_by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    let mut sources = sorted_positions(items.len(), &|a, b| compare(&items[a], &items[b]));

    // Rotate each cycle of the permutation. A position that has its item becomes its own source.
    for start in 0..sources.len() {
        let mut position = start;
        loop {
            let source = mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }
            items.swap(position, source);
            position = source;
        }
    }
}

/// The one sort that all callers share.
fn sorted_positions(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut positions: Vec<usize> = (0..len).collect();
    positions.sort_by(|a, b| compare(*a, *b));
    positions
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn sort_agrees_with_the_standard_stable_sort(mut items in prop::collection::vec((0..8_u8, any::<u8>()), 0..100)) {
            let mut expected = items.clone();
            expected.sort_by_key(|(key, _)| *key);
            sort_by_key(&mut items, |(key, _)| *key);
            prop_assert_eq!(items, expected);
        }
    }
}
