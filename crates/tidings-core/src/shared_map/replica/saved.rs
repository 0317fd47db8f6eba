//! Merges the entries that a node has saved, without reviving deleted values.
//!
//! A saved copy can be older than all deletions that the cluster keeps. So its values are *withheld* from peers until the
//! node has those deletions. If the copy has missed too many, its older values are *doubtful*. The node takes them out
//! and fetches again. Those that no peer supplies were deleted, or only this node had them, and are *set aside*.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use super::Replica;
use super::entry::SharedEntry;
use super::table::{MAX_DELETIONS, Table};
use super::view::View;
use crate::basics::time::Instant;

/// Lower stamps are chosen by users. They lie below every deletion, and unrelated clusters have the same ones.
const MIN_CLOCK_STAMP: u64 = 1_000_000_000_000;

/// The saved entries of a map that is not open yet.
#[derive(Debug, Default)]
pub(super) struct Saved {
    /// What readers see, if it has values to judge. A program that saved the table instead would mix old values with
    /// new deletions, and its next start would take the copy for a current one.
    copy: Option<Table>,
    is_withheld: bool,
    doubtful: Vec<SharedEntry>,
    /// Entries that may be another cluster's. They are not in the table.
    unverified: Vec<SharedEntry>,
}

impl Saved {
    pub(super) fn view(&self) -> Option<&Arc<View>> {
        self.copy.as_ref().map(|copy| &copy.view)
    }

    pub(super) fn is_withheld(&self) -> bool {
        self.is_withheld
    }

    pub(super) fn withholds(&self, entry: &SharedEntry) -> bool {
        self.is_withheld && is_dated_value(entry) && self.view().is_some_and(|copy| copy.get(&entry.key) == Some(entry))
    }

    pub(super) fn has_unverified(&self) -> bool {
        !self.unverified.is_empty()
    }

    /// Stops withholding, and takes the doubtful values out of the table. Returns whether there were any.
    pub(super) fn judge(&mut self, table: &mut Table) -> bool {
        let Some(copy) = &self.copy else { return false };
        if !mem::take(&mut self.is_withheld) {
            return false;
        }

        let mut doubtful = doubtful_values(&copy.view, table);
        doubtful.retain(|entry| table.view.get(&entry.key) == Some(entry));
        doubtful.iter().for_each(|entry| table.remove(&entry.key));
        self.doubtful.extend_from_slice(&doubtful);
        !doubtful.is_empty()
    }
}

impl Replica {
    /// Merges the valid ones of these saved entries, except the values that may have been deleted since.
    pub fn restore(&mut self, saved: &[SharedEntry]) {
        let saved = || saved.iter().filter(|entry| entry.check().is_ok());
        if self.are_saved_lone {
            return saved().for_each(|entry| _ = self.write_alone(entry));
        }
        if saved().next().is_some() {
            self.meet();
        }

        let mut copy = self.opening.as_mut().and_then(|opening| opening.saved.copy.take()).unwrap_or_default();
        saved().for_each(|entry| _ = copy.merge(entry));

        let Some(opening) = &mut self.opening else {
            let doubtful = doubtful_values(&copy.view, &self.table);
            let is_doubtful = |entry: &SharedEntry| doubtful.binary_search_by(|it| it.key.cmp(&entry.key)).is_ok();
            saved().filter(|entry| !is_doubtful(entry)).for_each(|entry| _ = self.merge(entry));
            return self.settle(doubtful);
        };

        opening.saved.is_withheld |= saved().any(is_dated_value);
        opening.saved.copy = copy.view.entries().iter().any(is_dated_value).then_some(copy);
        saved().for_each(|entry| _ = self.merge(entry));
    }

    /// Keeps saved entries out until the map is open. Restores them then, if the map is empty, has all of them, or has
    /// one with a stamp from a clock. Otherwise they are taken for another cluster's.
    pub fn restore_if_related(&mut self, saved: &[SharedEntry]) {
        let is_held = |entry: &SharedEntry| self.table.view.get(&entry.key) == Some(entry);
        let is_related =
            saved.iter().all(is_held) || saved.iter().any(|entry| entry.stamp >= MIN_CLOCK_STAMP && is_held(entry));
        if let Some(opening) = &mut self.opening {
            opening.saved.unverified = saved.to_vec();
        } else if self.table.is_empty() || is_related {
            self.restore(saved);
        } else {
            self.has_refused_saved = true;
        }
    }

    /// Returns whether [`restore_if_related`](Replica::restore_if_related) has found its entries unrelated.
    #[must_use]
    pub fn has_refused_saved(&self) -> bool {
        self.has_refused_saved
    }

    /// Merges and spreads the valid ones of these entries, however old they are.
    pub fn adopt(&mut self, now: Instant, entries: &[SharedEntry]) {
        entries.iter().filter(|entry| entry.check().is_ok()).for_each(|entry| _ = self.merge(entry));
        self.spread_soon(now);
    }

    /// Returns the values that were set aside, in order of key. A later entry for its key replaces such a value.
    pub fn set_aside(&self) -> impl ExactSizeIterator<Item = &SharedEntry> {
        self.set_aside.values()
    }

    /// Passes the values that were set aside to an owner that stores them.
    pub fn take_set_aside(&mut self) -> Vec<SharedEntry> {
        mem::take(&mut self.set_aside).into_values().collect()
    }

    /// Decides on the saved entries when the map has opened.
    pub(super) fn settle_saved(&mut self, saved: Saved) {
        self.settle(saved.doubtful);
        self.restore_if_related(&saved.unverified);
    }

    fn settle(&mut self, doubtful: Vec<SharedEntry>) {
        for entry in doubtful {
            // A deletion would have removed the key's older entries too.
            if self.table.view.get(&entry.key).is_some() {
                self.merge(&entry);
            } else {
                self.set_aside.insert(Arc::clone(&entry.key), entry);
            }
        }
    }
}

pub(super) fn is_dated_value(entry: &SharedEntry) -> bool {
    entry.value.is_some() && entry.stamp >= MIN_CLOCK_STAMP
}

/// Returns the values of an earlier copy whose deletions the table may have dropped, in order of key.
///
/// Only deletions that the copy has missed count, so a cluster that is restored from its disks doubts nothing. Half of the
/// room for them is enough, since the list shrinks whenever a deleted key is set again.
pub(super) fn doubtful_values(copy: &View, table: &Table) -> Vec<SharedEntry> {
    let mut missed = table.deletions.iter().filter(|(stamp, key)| copy.get(key).is_none_or(|it| it.stamp < *stamp));
    let Some((horizon, _)) = missed.nth_back(MAX_DELETIONS / 2 - 1) else { return Vec::new() };

    let mut values = copy.entries();
    values.retain(|entry| is_dated_value(entry) && entry.stamp < *horizon);
    values
}
