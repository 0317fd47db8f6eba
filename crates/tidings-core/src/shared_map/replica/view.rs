//! The map's entries at one moment, which readers can keep while the table changes.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use super::entry::{SharedEntry, hash};
use crate::basics::compact;

pub(super) const BUCKETS: usize = 256;

/// The new state of a key in the shared map.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharedChange {
    /// The key.
    pub key: Arc<str>,
    /// The value, or `None` if the key is deleted.
    pub value: Option<Arc<str>>,
    /// The stamp, or `None` if the map no longer keeps the deletion.
    pub stamp: Option<u64>,
}

/// The entries whose keys hash alike, in order of key.
#[derive(Clone, Debug, Default)]
pub(super) struct Bucket {
    pub(super) entries: Vec<SharedEntry>,
    pub(super) hash: u64,
}

impl Bucket {
    pub(super) fn position(&self, key: &str) -> Result<usize, usize> {
        self.entries.binary_search_by(|entry| (*entry.key).cmp(key))
    }

    fn get(&self, key: &str) -> Option<&SharedEntry> {
        self.entries.get(self.position(key).ok()?)
    }
}

/// The entries at one moment. Successive views share the buckets that have not changed.
#[derive(Clone, Debug)]
pub struct View {
    pub(super) buckets: Vec<Arc<Bucket>>,
}

impl Default for View {
    fn default() -> View {
        View { buckets: vec![Arc::default(); BUCKETS] }
    }
}

impl View {
    /// A key with its stamp, even if it is deleted.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&SharedEntry> {
        self.buckets[bucket_of(key)].get(key)
    }

    /// The keys that begin with `prefix` and have a value, in order.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Vec<SharedEntry> {
        self.sorted(&|entry| entry.value.is_some() && entry.key.starts_with(prefix))
    }

    /// All entries in order of key.
    #[must_use]
    pub fn entries(&self) -> Vec<SharedEntry> {
        self.sorted(&|_| true)
    }

    /// Returns how the keys that begin with `prefix` differ from `former`. Keys that have a value in neither view count
    /// only with `has_all_entries`.
    #[must_use]
    pub fn changes_since(&self, former: &View, prefix: &str, has_all_entries: bool) -> Vec<SharedChange> {
        let mut changes = Vec::new();
        let mut note = |key: &Arc<str>, old: Option<&SharedEntry>, new: Option<&SharedEntry>| {
            let is_wanted = has_all_entries || old.iter().chain(&new).any(|entry| entry.value.is_some());
            if is_wanted && old != new && key.starts_with(prefix) {
                let value = new.and_then(|new| new.value.clone());
                changes.push(SharedChange { key: Arc::clone(key), value, stamp: new.map(|new| new.stamp) });
            }
        };

        for (old, new) in former.buckets.iter().zip(&self.buckets).filter(|(old, new)| !Arc::ptr_eq(old, new)) {
            for entry in &new.entries {
                note(&entry.key, old.get(&entry.key), Some(entry));
            }
            for entry in old.entries.iter().filter(|entry| new.get(&entry.key).is_none()) {
                note(&entry.key, Some(entry), None);
            }
        }
        changes
    }

    fn sorted(&self, is_wanted: &dyn Fn(&SharedEntry) -> bool) -> Vec<SharedEntry> {
        let mut entries = Vec::new();
        for bucket in &self.buckets {
            entries.extend(bucket.entries.iter().filter(|entry| is_wanted(entry)).cloned());
        }
        compact::sort_by(&mut entries, |one, other| one.key.cmp(&other.key));
        entries
    }
}

pub(super) fn bucket_of(key: &str) -> usize {
    usize::from(hash(key).to_be_bytes()[0])
}
