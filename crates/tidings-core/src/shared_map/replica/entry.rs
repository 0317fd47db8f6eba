//! An entry of the map: its order, its text and its hash.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::shared_map::error::{MapError, SharedLimit};

/// The highest stamp of any entry. JSON numbers are exact up to here.
pub(super) const MAX_STAMP: u64 = (1 << 53) - 1;

/// Precedes the published text of a [lone](super::lone) write. People can follow it, but no participant merges it.
pub(super) const LONE_MARK: &str = "alone ";

/// A key of the shared map with its value or its deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct SharedEntry {
    /// The key.
    pub key: Arc<str>,
    /// The value, or `None` if the key is deleted.
    pub value: Option<Arc<str>>,
    /// Decides between writes of the key: the highest wins. It is below 2^53.
    pub stamp: u64,
}

impl SharedEntry {
    /// Creates an entry from its fields, for example to restore a saved map.
    #[must_use]
    pub fn new(key: impl Into<Arc<str>>, value: Option<Arc<str>>, stamp: u64) -> SharedEntry {
        SharedEntry { key: key.into(), value, stamp }
    }

    /// Checks the lengths and the stamp.
    pub(crate) fn check(&self) -> Result<(), MapError> {
        check_lengths(&self.key, self.value.as_deref())?;
        if self.stamp > MAX_STAMP {
            return Err(MapError::Limit { limit: SharedLimit::Stamp, needed: self.stamp });
        }
        Ok(())
    }

    /// Returns whether this entry replaces `other`, which has the same key.
    pub(super) fn beats(&self, other: &SharedEntry) -> bool {
        (self.stamp, self.value.is_none(), &self.value) > (other.stamp, other.value.is_none(), &other.value)
    }

    /// Returns the bytes that count towards the map's total. Deletions have a limit of their own.
    pub(super) fn bytes(&self) -> u64 {
        self.value.as_ref().map_or(0, |value| (self.key.len() + value.len()) as u64)
    }

    /// Returns the text as which a writer publishes the entry.
    pub(super) fn to_text(&self) -> String {
        let SharedEntry { key, value, stamp } = self;
        match value {
            Some(value) => format!("{stamp} {} {key}={value}", key.len()),
            None => format!("{stamp} {} {key}", key.len()),
        }
    }

    pub(super) fn hash(&self) -> u64 {
        hash(&self.to_text())
    }
}

/// Parses a published text, even a lone write's. Returns `None` unless it is a valid entry.
#[must_use]
pub fn parse_published(text: &str) -> Option<SharedEntry> {
    let (stamp, rest) = text.strip_prefix(LONE_MARK).unwrap_or(text).split_once(' ')?;
    let (length, rest) = rest.split_once(' ')?;
    let (key, rest) = rest.split_at_checked(length.parse().ok()?)?;
    let value = if rest.is_empty() { None } else { Some(rest.strip_prefix('=')?.into()) };

    let entry = SharedEntry { key: key.into(), value, stamp: stamp.parse().ok()? };
    entry.check().ok()?;
    Some(entry)
}

pub(super) fn check_lengths(key: &str, value: Option<&str>) -> Result<(), MapError> {
    if key.is_empty() {
        return Err(MapError::EmptyKey);
    }
    SharedLimit::KeyBytes.check(key.len() as u64)?;
    SharedLimit::ValueBytes.check(value.map_or(0, str::len) as u64)
}

/// The hash function of `proto/shared_map.proto`. Participants compare its results, so it must never change.
pub(super) fn hash(text: &str) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in text.as_bytes() {
        hash = (hash ^ *byte as u64).wrapping_mul(0x0100_0000_01b3);
    }
    mix(hash)
}

/// The finaliser of SplitMix64. Without it, the sums of similar entries' hashes would often be equal.
pub(super) fn mix(mut number: u64) -> u64 {
    number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}
