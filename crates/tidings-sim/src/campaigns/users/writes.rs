//! What one program has written to its own keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Lifetime, NodeState, ValueStatus};

use crate::runtime::elapsed;

/// An accepted change of one key.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) key: String,
    /// `None` for a deletion.
    pub(super) value: Option<Arc<str>>,
    pub(super) version: u64,
    /// When the write got this version.
    pub(super) at: Duration,
    /// When its lifetime began. That is earlier than `at` if the node has [renumbered](Writes::add_renumbered) it.
    pub(super) set_at: Duration,
    pub(super) lifetime: Lifetime,
}

impl Write {
    pub(super) fn has_expired(&self, grace: Duration) -> bool {
        match self.lifetime {
            Lifetime::Forever => false,
            Lifetime::For(lifetime) => elapsed() >= self.set_at + lifetime,
            Lifetime::GracePeriod => elapsed() >= self.set_at + grace,
        }
    }

    fn bytes(&self) -> usize {
        16 + self.key.len() + self.value.as_deref().map_or(0, str::len)
    }
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    by_version: BTreeMap<u64, Write>,
    /// The version of the latest write of each key.
    latest: BTreeMap<String, u64>,
    with_lifetimes: BTreeSet<String>,
}

impl Writes {
    pub(super) fn add(&mut self, write: Write) {
        if write.lifetime != Lifetime::Forever {
            self.with_lifetimes.insert(write.key.clone());
        }
        let latest = self.latest.entry(write.key.clone()).or_default();
        *latest = write.version.max(*latest);
        self.by_version.insert(write.version, write);
    }

    /// Adds the versions in `state` that the node itself has given to values in their grace period, when it collected
    /// tombstones early. Each must repeat the value of the key's preceding write.
    pub(super) fn add_renumbered(&mut self, state: &NodeState) {
        for (key, held) in state.iter().filter(|(_, held)| held.status == ValueStatus::DeleteAfterTtl) {
            let mut writes = self.by_version.range(..=held.version).rev().map(|(_, write)| write);
            if self.get(held.version).is_none()
                && let Some(write) = writes.find(|write| write.key == key)
                && write.lifetime == Lifetime::GracePeriod
                && write.value.as_ref() == Some(&held.value)
            {
                self.add(Write { version: held.version, at: elapsed(), ..write.clone() });
            }
        }
    }

    /// The keys that have ever had a lifetime.
    pub(super) fn keys_with_lifetimes(&self) -> impl Iterator<Item = &str> {
        self.with_lifetimes.iter().map(String::as_str)
    }

    pub(super) fn get(&self, version: u64) -> Option<&Write> {
        self.by_version.get(&version)
    }

    pub(super) fn latest(&self, key: &str) -> Option<&Write> {
        self.get(*self.latest.get(key)?)
    }

    pub(super) fn after(&self, version: u64) -> impl Iterator<Item = &Write> {
        self.by_version.range(version + 1..).map(|(_, write)| write)
    }

    /// Returns whether `key` has been deleted or has expired at any time since it had `version`.
    pub(super) fn has_ended_since(&self, key: &str, version: u64, grace: Duration) -> bool {
        let mut writes = self.after(version - 1).filter(|write| write.key == key);
        writes.any(|write| write.value.is_none() || write.has_expired(grace))
    }

    /// The size of all writes after `version`, as guarantee 4 counts it.
    pub(super) fn bytes_after(&self, version: u64) -> usize {
        self.after(version).map(Write::bytes).sum()
    }

    /// Returns the writes that `state` lacks, though it claims to be complete up to their versions. Writes that were
    /// overwritten do not count.
    pub(super) fn missing_in<'a>(&'a self, state: &'a NodeState) -> impl Iterator<Item = &'a Write> {
        let covered = self.latest.values().filter(|version| **version <= state.max_version());
        covered.filter_map(|version| self.get(*version)).filter(|write| {
            match state.get_versioned(&write.key).filter(|held| held.is_readable()) {
                Some(held) => held.version != write.version,
                None => write.value.is_some(),
            }
        })
    }
}
