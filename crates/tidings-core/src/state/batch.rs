//! Atomic changes of several keys.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;

use super::own::{Lifetime, SetError};

/// Several changes of a node's own keys that are applied together, or not at all.
///
/// [`Node::write`](crate::Node::write) applies them in the given order. Values are strings; the methods accept
/// anything that implements `Display`.
///
/// # What other members see
///
/// The writer's own reads show all of a batch or none. So do the snapshots of other members, as long as no member lacks
/// more than 400 bytes of the writer's changes, the batch included. Count keys and values, 16 bytes for each change, and
/// once the writer's name, host and `tls_name`.
///
/// A longer backlog travels in pieces that may end anywhere, and members pass on what they have. So after a burst of
/// writes or a fault, or while a member joins, a reader may show part of a batch until it has caught up. The same holds
/// if a member's limits keep key-values out, while the writer leaves, and in aiocluster's dialect. Events always report
/// one key at a time. **Put facts that must never be seen apart into one value.**
///
/// # Example
///
/// ```
/// use tidings_core::Batch;
///
/// let host = std::net::Ipv4Addr::new(10, 0, 0, 7);
/// let batch = Batch::new().set("host", host).set("port", 8080).delete("mode");
/// assert_eq!(batch.len(), 3);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[must_use = "a batch changes nothing until it is written"]
pub struct Batch {
    expected: Vec<Expected>,
    changes: Vec<Change>,
}

/// A precondition of a batch: a key that must not have changed since the caller read it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Expected {
    pub(crate) key: String,
    /// The expected version. `None` requires that the key does not exist or is deleted.
    pub(crate) version: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Change {
    Set { key: String, value: String, lifetime: Lifetime },
    Delete { key: String },
}

impl Batch {
    /// Creates an empty batch.
    pub fn new() -> Batch {
        Batch::default()
    }

    /// Sets a key permanently.
    pub fn set(self, key: impl Into<String>, value: impl Display) -> Batch {
        self.set_with(key, value, Lifetime::Forever)
    }

    /// Sets a key for `lifetime`.
    pub fn set_with(mut self, key: impl Into<String>, value: impl Display, lifetime: Lifetime) -> Batch {
        self.changes.push(Change::Set { key: key.into(), value: value.to_string(), lifetime });
        self
    }

    /// Deletes a key, if it exists.
    pub fn delete(mut self, key: impl Into<String>) -> Batch {
        self.changes.push(Change::Delete { key: key.into() });
        self
    }

    /// Applies the batch only if `key` has this version. `None` requires that the key does not exist or is deleted.
    pub fn if_version(mut self, key: impl Into<String>, version: impl Into<Option<u64>>) -> Batch {
        self.expected.push(Expected { key: key.into(), version: version.into() });
        self
    }

    /// The number of changes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether there are no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    pub(crate) fn expected(&self) -> &[Expected] {
        &self.expected
    }

    pub(crate) fn changes(&self) -> &[Change] {
        &self.changes
    }
}

/// Drops the deletions of a key that only the driver may change, and fails if the batch sets it.
pub fn protect_key(batch: &mut Batch, reserved: &str) -> Result<(), SetError> {
    if batch.changes.iter().any(|change| matches!(change, Change::Set { key, .. } if key == reserved)) {
        return Err(SetError::ReservedKey { key: reserved.into() });
    }
    batch.changes.retain(|change| !matches!(change, Change::Delete { key } if key == reserved));
    Ok(())
}
