//! All entries of the map, in buckets that two participants can compare by their hashes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::entry::{MAX_STAMP, SharedEntry};
use super::view::{BUCKETS, Bucket, View, bucket_of};
use crate::shared_map::error::{MapError, SharedLimit};

/// The number of deletions that are kept: those with the highest stamps.
pub(super) const MAX_DELETIONS: usize = 4_096;

/// Peers' entries are merged up to this multiple of the limits. Each side of a partition can fill the map, and tables
/// that refuse each other's entries stay different.
pub const HARD_CAP_FACTOR: u64 = 8;

/// Other keys' deletions raise a stamp no further than this, so that one faulty stamp cannot use up those of all keys.
const MAX_INHERITED_STAMP: u64 = 3 << 51;

/// What a merge has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Merged {
    Changed,
    /// The table has this entry or a later one.
    Known,
    /// The entry would exceed the hard cap.
    Refused,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    pub(super) view: Arc<View>,
    pub(super) hash: u64,
    pub(super) values: u64,
    pub(super) bytes: u64,
    /// The stamps and keys of the deletions, in ascending order.
    pub(super) deletions: Vec<(u64, Arc<str>)>,
}

impl Table {
    /// Returns the stamp of a local write: the wall clock, raised above the key's last stamp.
    ///
    /// A deletion that would soon be dropped is raised above all others. No other is: it would inherit any stamp from the
    /// future, and beat later writes of its key.
    pub(super) fn next_stamp(&self, key: &str, is_deletion: bool, wall_clock_ms: u64) -> u64 {
        let mut stamp = wall_clock_ms.min(MAX_STAMP / 2);
        if let Some(held) = self.view.get(key) {
            stamp = stamp.max(held.stamp + 1);
        }
        if is_deletion
            && self.is_outranked(stamp, key)
            && let Some((highest, _)) = self.deletions.last()
        {
            stamp = stamp.max(MAX_INHERITED_STAMP.min(highest + 1));
        }
        stamp
    }

    /// Returns whether higher deletions take half of the room for deletions, or more.
    pub(super) fn is_outranked(&self, stamp: u64, key: &str) -> bool {
        let middle = self.deletions.iter().nth_back(MAX_DELETIONS / 2 - 1);
        middle.is_some_and(|(kept_stamp, kept_key)| (*kept_stamp, &**kept_key) > (stamp, key))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values == 0 && self.deletions.is_empty()
    }

    /// Checks that `entry` adds nothing beyond `factor` times the limits. An entry that loses adds nothing.
    pub(super) fn check_room(&self, entry: &SharedEntry, factor: u64) -> Result<(), MapError> {
        let held = self.view.get(&entry.key);
        if entry.value.is_none() || held.is_some_and(|held| !entry.beats(held)) {
            return Ok(());
        }

        let values = self.values + u64::from(held.is_none_or(|held| held.value.is_none()));
        let bytes = self.bytes + entry.bytes() - held.map_or(0, SharedEntry::bytes);
        for (limit, needed, used) in
            [(SharedLimit::Values, values, self.values), (SharedLimit::TotalBytes, bytes, self.bytes)]
        {
            if needed > used && needed > factor * limit.max() {
                return Err(MapError::Limit { limit, needed });
            }
        }
        Ok(())
    }

    /// Keeps a valid entry if it beats the one that the table has.
    pub(super) fn merge(&mut self, entry: &SharedEntry) -> Merged {
        let is_known = match self.view.get(&entry.key) {
            Some(held) => !entry.beats(held),
            None => entry.value.is_none() && self.deletions.len() == MAX_DELETIONS && self.deletion_rank(entry) == 0,
        };
        if is_known {
            return Merged::Known;
        }
        if self.check_room(entry, HARD_CAP_FACTOR).is_err() {
            return Merged::Refused;
        }

        self.remove(&entry.key);
        self.insert(entry);
        if self.deletions.len() > MAX_DELETIONS {
            let lowest = Arc::clone(&self.deletions[0].1);
            self.remove(&lowest);
        }
        Merged::Changed
    }

    /// Returns the entries that follow the key `after` in the buckets whose hashes differ from `theirs`.
    pub(super) fn differing(&self, theirs: &[u64], after: &str) -> impl Iterator<Item = &SharedEntry> {
        let first = if after.is_empty() { 0 } else { bucket_of(after) };
        (first..BUCKETS).flat_map(move |index| {
            let bucket = &self.view.buckets[index];
            if theirs.get(index) == Some(&bucket.hash) {
                return &[][..];
            }
            let sent = if index == first { bucket.position(after).map_or_else(|next| next, |at| at + 1) } else { 0 };
            &bucket.entries[sent..]
        })
    }

    /// Adds an entry whose key the table does not have.
    fn insert(&mut self, entry: &SharedEntry) {
        let hash = entry.hash();
        let bucket = self.bucket_mut(&entry.key);
        let (Ok(position) | Err(position)) = bucket.position(&entry.key);
        bucket.entries.insert(position, entry.clone());
        bucket.hash = bucket.hash.wrapping_add(hash);

        self.hash = self.hash.wrapping_add(hash);
        self.bytes += entry.bytes();
        match entry.value {
            Some(_) => self.values += 1,
            None => self.deletions.insert(self.deletion_rank(entry), (entry.stamp, Arc::clone(&entry.key))),
        }
    }

    pub(super) fn remove(&mut self, key: &str) {
        let bucket = self.bucket_mut(key);
        let Ok(position) = bucket.position(key) else { return };
        let entry = bucket.entries.remove(position);
        let hash = entry.hash();
        bucket.hash = bucket.hash.wrapping_sub(hash);

        self.hash = self.hash.wrapping_sub(hash);
        self.bytes -= entry.bytes();
        match entry.value {
            Some(_) => self.values -= 1,
            None => drop(self.deletions.remove(self.deletion_rank(&entry))),
        }
    }

    /// Returns the number of deletions that are lower than this one.
    fn deletion_rank(&self, entry: &SharedEntry) -> usize {
        self.deletions.partition_point(|(stamp, key)| (*stamp, key) < (entry.stamp, &entry.key))
    }

    fn bucket_mut(&mut self, key: &str) -> &mut Bucket {
        Arc::make_mut(&mut Arc::make_mut(&mut self.view).buckets[bucket_of(key)])
    }
}
