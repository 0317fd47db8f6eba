//! A value with its version.

use alloc::sync::Arc;
use core::fmt;

use crate::basics::time::Instant;

/// The status of a versioned value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum ValueStatus {
    /// The key has this value.
    Set,
    /// The key is deleted. This tombstone is kept for the grace period, so that every replica learns of the deletion.
    Deleted,
    /// The key has this value until the grace period ends, and is then deleted. Python's `get` does not return it.
    DeleteAfterTtl,
}

/// `set`, `deleted` or `delete_after_ttl`.
impl fmt::Display for ValueStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ValueStatus::Set => "set",
            ValueStatus::Deleted => "deleted",
            ValueStatus::DeleteAfterTtl => "delete_after_ttl",
        })
    }
}

/// A value with its version and status. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct VersionedValue {
    /// The value. Empty for tombstones.
    pub value: Arc<str>,
    /// The version. Each change of any of a node's keys gets the next number.
    pub version: u64,
    /// Whether the key is set, deleted, or set until the grace period ends.
    pub status: ValueStatus,
    /// When this node learned of the change, on the clock of [`Snapshot::at`](crate::Snapshot::at). The grace period
    /// starts here.
    pub changed_at: Instant,
}

impl VersionedValue {
    /// Creates a value from its fields, for example to test code that handles events.
    #[must_use]
    pub fn new(value: impl Into<Arc<str>>, version: u64, status: ValueStatus, changed_at: Instant) -> VersionedValue {
        VersionedValue { value: value.into(), version, status, changed_at }
    }

    /// Whether the key can be read, that is, it is not deleted yet.
    #[must_use]
    pub fn is_readable(&self) -> bool {
        self.status != ValueStatus::Deleted
    }
}

/// A key with the value of one version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValueUpdate {
    /// The key, which may be empty.
    pub key: Arc<str>,
    /// The value. Empty for tombstones.
    pub value: Arc<str>,
    /// The version of the change.
    pub version: u64,
    /// The status of the key since the change.
    pub status: ValueStatus,
}
