//! A key with its value, and the orders in which entries are stored.

use alloc::sync::Arc;
use core::cmp::Ordering;

use super::tree::Order;
use super::value::VersionedValue;
use crate::basics::time::Instant;

/// One key with its value. It is immutable: a new value gets a new entry.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Entry {
    pub(crate) key: Arc<str>,
    pub(crate) value: VersionedValue,
}

impl Entry {
    /// Returns the entry's size as counted by the limits; see [`ENTRY_OVERHEAD`].
    pub(super) fn bytes(&self) -> usize {
        entry_bytes(&self.key, &self.value.value)
    }
}

/// The memory that an entry takes in addition to its key and value, in bytes, as counted by the limits.
///
/// An entry needs three allocations and a place in up to four trees, whose leaves may be only a quarter full. The
/// worst case is a node's only entry, which also pays for the roots. `tests/memory.rs` compares this value with
/// actual allocations.
pub const ENTRY_OVERHEAD: usize = 224;

/// Returns the size of an entry with this key and value, as counted by the limits.
pub(super) fn entry_bytes(key: &str, value: &str) -> usize {
    key.len() + value.len() + ENTRY_OVERHEAD
}

/// In order of key.
#[derive(Clone, Copy, Debug)]
pub(super) enum ByKey {}

impl Order for ByKey {
    type Key = str;

    fn against(entry: &Entry, key: &str) -> Ordering {
        (*entry.key).cmp(key)
    }

    fn compare(left: &Entry, right: &Entry) -> Ordering {
        left.key.cmp(&right.key)
    }
}

/// In order of version.
#[derive(Clone, Copy, Debug)]
pub(super) enum ByVersion {}

impl Order for ByVersion {
    type Key = u64;

    fn against(entry: &Entry, version: &u64) -> Ordering {
        entry.value.version.cmp(version)
    }

    fn compare(left: &Entry, right: &Entry) -> Ordering {
        left.value.version.cmp(&right.value.version)
    }
}

/// In order of `changed_at`, oldest first, then of version.
#[derive(Clone, Copy, Debug)]
pub(super) enum ByAge {}

impl Order for ByAge {
    type Key = (Instant, u64);

    fn against(entry: &Entry, key: &(Instant, u64)) -> Ordering {
        (entry.value.changed_at, entry.value.version).cmp(key)
    }

    fn compare(left: &Entry, right: &Entry) -> Ordering {
        ByAge::against(left, &(right.value.changed_at, right.value.version))
    }
}
