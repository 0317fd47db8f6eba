//! Applies a peer's delta to this node's copy of an owner's key-values.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{KeyChange, LEFT_KEY, MAX_FAREWELL_BYTES, NodeState, between};
use crate::basics::time::Instant;
use crate::config::limits::Limits;
use crate::state::claim::Claim;
use crate::state::entry::{Entry, entry_bytes};
use crate::state::limit::{Excess, Limit};
use crate::state::value::{KeyValueUpdate, ValueStatus, VersionedValue};

/// The result of applying a delta.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Applied {
    /// Whether the delta was ignored, because it came from an older copy or did not connect to this one.
    pub(crate) ignored: bool,
    /// Whether the delta reset this copy.
    pub(crate) reset: bool,
    /// The number of key-values accepted.
    pub(crate) taken: u64,
    /// The number of key-values skipped because of a limit.
    pub(crate) over_limit: u64,
    /// The first of these.
    pub(crate) excess: Option<Excess>,
}

impl NodeState {
    /// Applies a delta that a peer sent about this state's owner. A delta that claims to be complete is ignored if it
    /// comes from too old a copy or would leave a gap. If its sender has collected deletions that this copy missed, it
    /// resets the copy if it starts at version 0, and is ignored otherwise. A delta that may have holes adds
    /// key-values, but never raises `max_version`. Nor does that rise past a key-value that a limit keeps out.
    ///
    /// `limits.max_state_bytes` is what the copies of other owners leave of that limit.
    ///
    /// Protocol: `no-gaps`.
    pub(crate) fn apply(
        &mut self,
        now: Instant,
        claim: Claim,
        key_values: &[KeyValueUpdate],
        limits: &Limits,
        changes: &mut Vec<KeyChange>,
    ) -> Applied {
        let mut applied = Applied::default();
        let first_change = changes.len();
        if claim.complete_to.is_some() {
            if claim.as_of < self.last_gc_version {
                return Applied { ignored: true, ..applied };
            }
            if claim.from == 0 && claim.last_gc > self.knows_deletions_to() {
                self.reset(now, claim, key_values, changes);
                applied.reset = true;
            } else if claim.from > self.max_version || claim.last_gc > self.knows_deletions_to() {
                return Applied { ignored: true, ..applied };
            }
        }

        if claim.complete_to.is_some() && claim.last_gc > self.max_version {
            self.doubted_to = self.doubted_to.max(claim.last_gc);
        }

        let mut has_made_room = false;
        let mut complete_to = claim.complete_to;
        for update in key_values {
            // Skip versions up to `known_to`: each is either held or deleted. If the delta may have holes, also skip
            // those up to `last_gc_version`, because the owner may have deleted these keys since.
            let floor =
                if claim.complete_to.is_some() { self.known_to } else { self.known_to.max(self.last_gc_version) };
            if update.version <= floor {
                continue;
            }

            // Values that may be deleted must not keep the copy from catching up, which alone would show that.
            if self.superseded.len() > 0 && self.excess(update, limits).is_some() {
                self.drop_superseded(now, self.doubted_to, changes);
                has_made_room = true;
            }
            // Nor must tombstones whose room the owner has already used.
            if claim.complete_to.is_some()
                && claim.last_gc > self.last_gc_version
                && self.excess(update, limits).is_some()
            {
                self.follow_gc(now, claim.last_gc, changes);
                has_made_room = true;
            }
            if let Some(excess) = self.excess(update, limits) {
                applied.excess.get_or_insert(excess);
                applied.over_limit += 1;
                complete_to = complete_to.map(|version| version.min(update.version - 1));
                continue;
            }

            if self.get_versioned(&update.key).is_none_or(|held| held.version < update.version) {
                applied.taken += 1;
                self.take(now, update, changes);
                if !claim.marks_truncation {
                    self.doubted_to = self.doubted_to.max(update.version);
                }
            }
        }

        if let Some(complete_to) = complete_to {
            if complete_to > self.max_version {
                let is_first = self.max_version == 0 && claim.marks_truncation;
                self.prefix_as_of = if is_first { claim.as_of } else { self.prefix_as_of.min(claim.as_of) };
            }
            self.advance(complete_to, key_values);
            if !self.awaits_renewal(claim.last_gc, claim.as_of) {
                self.follow_gc(now, claim.last_gc, changes);
            }
            self.settle_superseded(now, claim, changes);
        }
        if applied.reset || has_made_room {
            merge_changes(changes, first_change);
        }
        applied
    }

    /// Resets this copy, because the sender has collected tombstones that this copy never saw. Keys up to
    /// `claim.last_gc` that the sender does not list are superseded, as far as its delta is complete. If it does not
    /// mark truncation, they all count as deleted. The caller stores `key_values`.
    ///
    /// Protocol: `reset`.
    fn reset(&mut self, now: Instant, claim: Claim, key_values: &[KeyValueUpdate], changes: &mut Vec<KeyChange>) {
        let listed_to = match claim.complete_to {
            Some(complete_to) if claim.marks_truncation => complete_to.min(claim.last_gc),
            _ => claim.last_gc,
        };

        self.max_version = 0;
        // An owner that collects early renews the values in their grace period, and a later delta may bring those.
        self.supersede(between(&self.ending, 0, claim.last_gc).cloned().collect());
        self.last_gc_version = claim.last_gc;
        self.prefix_as_of = claim.as_of;
        self.supersede_unlisted(0, listed_to, key_values);

        if !claim.marks_truncation {
            self.known_to = self.known_to.min(claim.complete_to.unwrap_or(0));
            self.drop_superseded(now, u64::MAX, changes);
        }
    }

    /// Extends the complete prefix to `complete_to`. Entries that came ahead of the prefix, and that the owner no longer
    /// lists, are superseded.
    fn advance(&mut self, complete_to: u64, key_values: &[KeyValueUpdate]) {
        if complete_to > self.max_version {
            self.supersede_unlisted(self.max_version, complete_to, key_values);
            self.max_version = complete_to;
            self.known_to = self.known_to.max(complete_to);
        }
    }

    /// Supersedes the entries with versions in `(from, up_to]` that are not among `listed`, which is in version order.
    fn supersede_unlisted(&mut self, from: u64, up_to: u64, listed: &[KeyValueUpdate]) {
        let is_listed = |version: u64| listed.binary_search_by_key(&version, |update| update.version).is_ok();
        let gone = self.news(from, up_to).filter(|entry| !is_listed(entry.value.version));
        self.supersede(gone.cloned().collect());
    }

    /// Marks the values among these entries as superseded, and removes the tombstones.
    fn supersede(&mut self, gone: Vec<Arc<Entry>>) {
        for entry in gone {
            if entry.value.is_readable() {
                self.by_version.remove(&entry.value.version);
                self.superseded.insert(entry);
            } else {
                self.remove(&entry.key);
            }
        }
    }

    /// Deletes the superseded values that may never get a successor, once this copy has caught up with all senders. The
    /// others stay even then, because a relay may itself lack the successors.
    ///
    /// Protocol: `superseded`.
    fn settle_superseded(&mut self, now: Instant, claim: Claim, changes: &mut Vec<KeyChange>) {
        self.awaited_version = self.awaited_version.max(claim.as_of);
        if self.max_version >= self.awaited_version {
            self.drop_superseded(now, self.doubted_to, changes);
        }
        if self.superseded.len() == 0 {
            self.awaited_version = 0;
        }
    }

    /// Returns the first limit that `update` would exceed, or `None` if it fits.
    fn excess(&self, update: &KeyValueUpdate, limits: &Limits) -> Option<Excess> {
        let held = self.by_key.get(&update.key).map(|held| &**held);
        let bytes = self.bytes - held.map_or(0, Entry::bytes) + entry_bytes(&update.key, &update.value);
        let limit = if &*update.key == LEFT_KEY {
            // Accept a farewell even if the owner's state is at its limits, but not an oversized value hidden in it.
            if update.value.len() <= MAX_FAREWELL_BYTES {
                return None;
            }
            Limit::ValueBytes
        } else if update.key.len() > limits.decode.max_key_bytes {
            Limit::KeyBytes
        } else if update.value.len() > limits.decode.max_value_bytes {
            Limit::ValueBytes
        } else if held.is_none() && self.by_key.len() >= limits.max_keys_per_node {
            Limit::KeysPerNode
        } else if bytes > limits.max_state_bytes_per_node {
            Limit::StateBytesPerNode
        } else if bytes > limits.max_state_bytes {
            Limit::StateBytes
        } else {
            return None;
        };
        Some(Excess { limit, version: update.version, growth: bytes.saturating_sub(self.bytes) })
    }

    /// Stores one received key-value. If the owner has already collected it (a tombstone, or a value whose grace period
    /// is over), only removes the key.
    fn take(&mut self, now: Instant, update: &KeyValueUpdate, changes: &mut Vec<KeyChange>) {
        if update.status != ValueStatus::Set && update.version <= self.last_gc_version {
            return self.remove_with_change(now, &update.key, changes);
        }
        let value = VersionedValue {
            value: update.value.clone(),
            version: update.version,
            status: update.status,
            changed_at: now,
        };
        self.put(Entry { key: update.key.clone(), value }, changes);
    }
}

/// Merges the changes from `start` on into one per key, so that a key that a reset drops and adds again is not reported
/// as deleted.
fn merge_changes(changes: &mut Vec<KeyChange>, start: usize) {
    let mut merged: Vec<KeyChange> = Vec::new();
    let mut places: BTreeMap<Arc<str>, usize> = BTreeMap::new();
    for change in changes.drain(start..) {
        match places.get(&change.key).and_then(|place| merged.get_mut(*place)) {
            Some(earlier) => earlier.new = change.new,
            None => {
                places.insert(change.key.clone(), merged.len());
                merged.push(change);
            }
        }
    }
    changes.extend(merged.into_iter().filter(KeyChange::is_visible));
}
