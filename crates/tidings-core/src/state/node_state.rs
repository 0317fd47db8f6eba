//! One node's key-values as known here.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

pub(crate) use self::apply::Applied;
use super::entry::{ByAge, ByKey, ByVersion, Entry};
use super::tree::Tree;
use super::value::{ValueStatus, VersionedValue};
use super::version::LastHeld;
use crate::basics::time::Instant;

/// Keys with this prefix belong to the protocol. They are gossiped like other keys, but users cannot set them, and
/// [`NodeState::iter`] skips them.
pub const RESERVED_PREFIX: &str = "tidings.";

/// The reserved key that [`Node::publish_authorities`](crate::Node::publish_authorities) writes.
pub const AUTHORITIES_KEY: &str = "tidings.tls";

/// The reserved key that [`Node::publish_agent_report`](crate::Node::publish_agent_report) writes.
pub const AGENT_KEY: &str = "tidings.agent";

/// The key with a member's lapsed and starting instances. It is written like any other, but yields its room.
pub const ABSENT_KEY: &str = "agent.absent";

/// The key with the ended members that an agent asks all others to forget. It yields its room too.
pub const FORGOTTEN_KEY: &str = "agent.forgotten";

/// The maximum length of the value of [`AGENT_KEY`], in bytes.
pub const MAX_AGENT_REPORT_BYTES: usize = 256;

/// The reserved key with which a node announces that it leaves. A key survives Python relays, which drop unknown
/// fields.
pub(crate) const LEFT_KEY: &str = "tidings.left";

/// The maximum accepted length of that key's value in bytes. This node writes one byte.
pub(crate) const MAX_FAREWELL_BYTES: usize = 64;

/// One node's key-values as known here, including tombstones.
///
/// Clones share all unchanged entries, and a change takes logarithmic time.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "record", serde(from = "saved::Saved", into = "saved::Saved"))]
pub struct NodeState {
    by_key: Tree<ByKey>,
    /// The same entries in order of version, for building deltas, except for those in `superseded`.
    by_version: Tree<ByVersion>,
    /// The values that the owner no longer has, and whose successors have not arrived. A successor may be a new value, so
    /// they stay readable. It may be a deletion, so they are never sent on.
    superseded: Tree<ByVersion>,
    /// While there are superseded values, the highest version that a sender has claimed.
    awaited_version: u64,
    /// A value up to this version may never get a successor: this copy has missed tombstones, or the value may be forged.
    doubted_to: u64,
    /// The entries that will be deleted or collected: values in their grace period, and tombstones.
    ending: Tree<ByVersion>,
    /// The entries of `ending` whose grace period was still running at the last call of `expire`.
    waiting: Tree<ByAge>,
    max_version: u64,
    last_gc_version: u64,
    /// After a reset or a first delta: all entries up to `max_version` reflect the owner's state at this version or
    /// later.
    prefix_as_of: u64,
    /// The highest `max_version` so far. A reset lowers `max_version`, but normally not this. The replica has received
    /// everything that the owner held up to here, so a missing entry is gone for good, and an older copy must not bring
    /// it back.
    known_to: u64,
    /// The total size of all entries, as counted by the limits.
    bytes: usize,
    /// The number of entries that `iter` yields.
    len: usize,
    tombstone_size: TombstoneSize,
}

/// The part of a state's [entries](NodeState::entries) and [bytes](NodeState::bytes) that its tombstones take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TombstoneSize {
    /// The number of tombstones.
    pub entries: usize,
    /// Their size, as counted by the limits.
    pub bytes: usize,
}

/// A change of one key that users can see.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct KeyChange {
    pub(crate) key: Arc<str>,
    pub(crate) old: Option<VersionedValue>,
    pub(crate) new: VersionedValue,
}

impl KeyChange {
    /// Returns whether users can see the change. A new version alone is not visible.
    fn is_visible(&self) -> bool {
        fn seen(value: &VersionedValue) -> Option<(&str, ValueStatus)> {
            if value.is_readable() { Some((&value.value, value.status)) } else { None }
        }
        self.old.as_ref().and_then(seen) != seen(&self.new)
    }
}

/// Builds the state of a node that has set these keys in order, for tests of code that reads one. No limits apply.
///
/// ```
/// let state = tidings_core::NodeState::from_iter([("role", "db"), ("zone", "a")]);
/// assert_eq!((state.get("role"), state.max_version()), (Some("db"), 2));
/// ```
impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for NodeState {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(pairs: I) -> NodeState {
        let mut state = NodeState::default();
        for (key, value) in pairs {
            state.write(Instant::ZERO, key.as_ref().into(), value.as_ref().into(), ValueStatus::Set, &mut Vec::new());
        }
        state
    }
}

impl NodeState {
    /// The value of a key, or `None` if the key does not exist or is deleted.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.get_versioned(key).filter(|value| value.is_readable()).map(|value| &*value.value)
    }

    /// The value of a key with its version and status, even if it is a tombstone.
    #[must_use]
    pub fn get_versioned(&self, key: &str) -> Option<&VersionedValue> {
        self.by_key.get(key).map(|entry| &entry.value)
    }

    /// The readable keys in order, without reserved ones.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &VersionedValue)> {
        self.iter_all().filter(|(key, value)| is_listed(key, value))
    }

    /// The readable keys that begin with `prefix`, in order. Reserved keys are included only if `prefix` itself is
    /// reserved.
    pub fn iter_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a VersionedValue)> {
        let reserved = prefix.starts_with(RESERVED_PREFIX);
        self.by_key
            .iter_from(prefix)
            .map(|entry| (&*entry.key, &entry.value))
            .take_while(move |(key, _)| key.starts_with(prefix))
            .filter(move |(key, value)| value.is_readable() && (reserved || !key.starts_with(RESERVED_PREFIX)))
    }

    /// Returns the keys that begin with `prefix`, including those of tombstones.
    pub(super) fn keys_with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<str>> {
        self.by_key.iter_from(prefix).map(|entry| &entry.key).take_while(move |key| key.starts_with(prefix))
    }

    /// All entries in order of key, including tombstones and reserved keys.
    pub fn iter_all(&self) -> impl Iterator<Item = (&str, &VersionedValue)> {
        self.by_key.iter().map(|entry| (&*entry.key, &entry.value))
    }

    /// The number of keys that [`NodeState::iter`] yields.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether [`NodeState::iter`] yields nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The version up to which this copy is complete: it contains every key that the owner still held at these
    /// versions.
    #[must_use]
    pub fn max_version(&self) -> u64 {
        self.max_version
    }

    /// Tombstones up to this version have been collected.
    #[must_use]
    pub fn last_gc_version(&self) -> u64 {
        self.last_gc_version
    }

    /// The size of all entries in bytes, including tombstones. Each counts with its key, its value and
    /// [`ENTRY_OVERHEAD`].
    ///
    /// [`ENTRY_OVERHEAD`]: crate::ENTRY_OVERHEAD
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of entries, including tombstones and reserved keys.
    #[must_use]
    pub fn entries(&self) -> usize {
        self.by_key.len()
    }

    /// Returns the owner's version that this copy reflects. During a reset it exceeds `max_version`, because the
    /// entries received so far came from a copy that had collected tombstones up to `last_gc_version`.
    pub(crate) fn as_of(&self) -> u64 {
        self.max_version.max(self.last_gc_version)
    }

    /// Returns the version up to which this copy reflects all deletions, so that it can follow a collection without
    /// having seen the tombstones. During a first transfer or a reset it can exceed `as_of`. Another reset would then
    /// start the transfer again, and one from an older copy would bring back keys that the newer copy no longer had.
    pub(crate) fn knows_deletions_to(&self) -> u64 {
        self.prefix_as_of.max(self.as_of())
    }

    /// Returns the highest version held, including entries that arrived ahead of the complete prefix.
    pub(crate) fn last_held(&self) -> LastHeld {
        LastHeld(self.news(self.max_version, u64::MAX).last().map_or(self.max_version, |entry| entry.value.version))
    }

    /// Returns the entries with versions in `(from, up_to]`, in order of version.
    pub(crate) fn news(&self, from: u64, up_to: u64) -> impl Iterator<Item = &Arc<Entry>> {
        between(&self.by_version, from, up_to)
    }

    /// Returns the tombstones, in order of version.
    pub(super) fn tombstones(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.ending.iter().filter(|entry| !entry.value.is_readable())
    }

    /// Returns whether the value of this version is only shown until its successor arrives.
    pub(crate) fn is_superseded(&self, version: u64) -> bool {
        self.superseded.get(&version).is_some()
    }

    /// Stores `key` under the next version, and returns that version. Only for this node's own state: replicas get
    /// their versions from deltas. Checks no limits.
    pub(crate) fn write(
        &mut self,
        now: Instant,
        key: Arc<str>,
        value: Arc<str>,
        status: ValueStatus,
        changes: &mut Vec<KeyChange>,
    ) -> u64 {
        let version = self.max_version.saturating_add(1);
        self.max_version = version;
        self.put(Entry { key, value: VersionedValue { value, version, status, changed_at: now } }, changes);
        version
    }

    /// Deletes the superseded values up to this version.
    pub(crate) fn drop_superseded(&mut self, now: Instant, up_to: u64, changes: &mut Vec<KeyChange>) {
        let gone: Vec<Arc<Entry>> = between(&self.superseded, 0, up_to).cloned().collect();
        for entry in gone {
            self.remove_with_change(now, &entry.key, changes);
        }
    }

    /// Returns whether this copy must reach the sender's version `as_of` before it follows the sender to `last_gc`. An
    /// owner that collects early gives [new versions](NodeState::renew_fading) to the values in their grace period. A copy
    /// that lacks those would drop the values before their time.
    ///
    /// Protocol: `tombstones-yield`.
    pub(crate) fn awaits_renewal(&self, last_gc: u64, as_of: u64) -> bool {
        self.max_version < as_of
            && between(&self.ending, self.last_gc_version, last_gc).any(|entry| entry.value.is_readable())
    }

    /// Raises `last_gc_version` to `last_gc`, and drops the tombstones and the values with a grace period up to there.
    /// Does nothing unless this copy knows all deletions up to `last_gc`.
    pub(crate) fn follow_gc(&mut self, now: Instant, last_gc: u64, changes: &mut Vec<KeyChange>) {
        if last_gc <= self.last_gc_version || last_gc > self.knows_deletions_to() {
            return;
        }
        let doomed: Vec<Arc<Entry>> = between(&self.ending, self.last_gc_version, last_gc).cloned().collect();
        for entry in doomed {
            self.remove_with_change(now, &entry.key, changes);
        }
        self.last_gc_version = last_gc;
    }

    /// Returns whether [`NodeState::expire`] has anything to do.
    pub(crate) fn has_expired(&self, now: Instant, grace: Duration) -> bool {
        self.waiting.iter().next().is_some_and(|longest| is_past_grace(longest, now, grace))
    }

    /// Returns when [`NodeState::expire`] next has something to do.
    pub(crate) fn next_end(&self, grace: Duration) -> Option<Instant> {
        self.waiting.iter().next().map(|entry| entry.value.changed_at + grace)
    }

    /// Turns the values whose grace period is over into tombstones of the same version.
    ///
    /// An expired tombstone is kept, but not checked again: the owner collects it on its own schedule, and replicas
    /// follow the owner.
    pub(crate) fn expire(&mut self, now: Instant, grace: Duration, changes: &mut Vec<KeyChange>) {
        let over = self.waiting.iter().take_while(|entry| is_past_grace(entry, now, grace));
        let over: Vec<Arc<Entry>> = over.cloned().collect();
        for entry in over {
            if self.is_superseded(entry.value.version) {
                self.remove_with_change(now, &entry.key, changes);
            } else if entry.value.is_readable() {
                let value =
                    VersionedValue { value: Arc::from(""), status: ValueStatus::Deleted, ..entry.value.clone() };
                self.put(Entry { key: entry.key.clone(), value }, changes);
            }
            self.waiting.remove(&(entry.value.changed_at, entry.value.version));
        }
    }

    /// Returns the highest tombstone version such that the grace period has ended for all tombstones up to it, or
    /// `None` if there is none.
    pub(crate) fn collectable(&self, now: Instant, grace: Duration) -> Option<u64> {
        let over = self.ending.iter().take_while(|entry| is_past_grace(entry, now, grace));
        over.last().map(|entry| entry.value.version)
    }

    /// Gives every live key at or below `up_to` a new version. The values stay the same, so users see no change.
    /// Returns the number of keys.
    pub(crate) fn assign_new_versions(&mut self, up_to: u64) -> usize {
        let live = self.news(0, up_to).filter(|entry| entry.value.is_readable());
        self.renew(live.cloned().collect())
    }

    /// Gives new versions like `assign_new_versions`, but only to values that are in their grace period.
    pub(crate) fn renew_fading(&mut self, up_to: u64) {
        let fading = between(&self.ending, 0, up_to).filter(|entry| entry.value.is_readable());
        self.renew(fading.cloned().collect());
    }

    /// Stores each entry again under the next version, without restarting its grace period. Returns their number.
    fn renew(&mut self, live: Vec<Arc<Entry>>) -> usize {
        let count = live.len();
        for entry in live {
            self.max_version = self.max_version.saturating_add(1);
            let value = VersionedValue { version: self.max_version, ..entry.value.clone() };
            self.put(Entry { key: entry.key.clone(), value }, &mut Vec::new());
        }
        count
    }

    /// Moves every live key above `version`, drops all tombstones, and raises `last_gc_version` above all versions so
    /// far. That resets the replicas, which may hold data from an earlier run of this node, or invented data.
    pub(crate) fn move_past(&mut self, version: u64) {
        let floor = version.max(self.max_version).saturating_add(1);
        let tombstones: Vec<Arc<Entry>> = self.tombstones().cloned().collect();
        for entry in tombstones {
            self.remove(&entry.key);
        }
        self.max_version = floor;
        self.last_gc_version = floor;
        self.assign_new_versions(floor);
    }

    /// Drops the entries above `version`, which the owner itself says it never wrote, and restarts replication from
    /// version 0. The remaining entries stay readable until the owner's key-values arrive again.
    pub(crate) fn distrust(&mut self, now: Instant, version: u64, changes: &mut Vec<KeyChange>) {
        let invented: Vec<Arc<Entry>> = self.news(version, u64::MAX).cloned().collect();
        for entry in invented {
            self.remove_with_change(now, &entry.key, changes);
        }
        self.drop_superseded(now, u64::MAX, changes);

        self.doubted_to = self.last_held().0.min(version);
        self.awaited_version = 0;
        self.max_version = 0;
        self.last_gc_version = 0;
        self.prefix_as_of = 0;
        self.known_to = 0;
    }

    /// Stores an entry in all indexes, replacing any with the same key or version. Adds what users can see to
    /// `changes`.
    fn put(&mut self, new: Entry, changes: &mut Vec<KeyChange>) {
        let new = Arc::new(new);
        let old = self.by_key.insert(new.clone());
        if let Some(old) = &old {
            self.remove_version(old.value.version);
            self.note_removed(old);
        }

        // Only a corrupt owner gives two keys the same version. The key received later wins.
        if let Some(other) = self.by_version.insert(new.clone()).or_else(|| self.superseded.remove(&new.value.version))
        {
            self.by_key.remove(&other.key);
            self.note_removed(&other);
            changes.extend(deletion(new.value.changed_at, &other));
        }

        self.bytes += new.bytes();
        self.len += usize::from(is_listed(&new.key, &new.value));
        if !new.value.is_readable() {
            self.tombstone_size.entries += 1;
            self.tombstone_size.bytes += new.bytes();
        }
        if new.value.status != ValueStatus::Set {
            self.ending.insert(new.clone());
            self.waiting.insert(new.clone());
        }

        let old = old.map(|old| old.value.clone());
        let change = KeyChange { key: new.key.clone(), old, new: new.value.clone() };
        if change.is_visible() {
            changes.push(change);
        }
    }

    fn remove(&mut self, key: &str) -> Option<Arc<Entry>> {
        let old = self.by_key.remove(key)?;
        self.remove_version(old.value.version);
        self.note_removed(&old);
        Some(old)
    }

    fn remove_version(&mut self, version: u64) {
        if self.by_version.remove(&version).is_none() {
            self.superseded.remove(&version);
        }
    }

    /// Updates the counts, `ending` and `waiting` after an entry was removed from the other indexes.
    fn note_removed(&mut self, old: &Entry) {
        self.bytes -= old.bytes();
        self.len -= usize::from(is_listed(&old.key, &old.value));
        if !old.value.is_readable() {
            self.tombstone_size.entries -= 1;
            self.tombstone_size.bytes -= old.bytes();
        }
        if old.value.status != ValueStatus::Set {
            self.ending.remove(&old.value.version);
            self.waiting.remove(&(old.value.changed_at, old.value.version));
        }
    }

    /// Removes an entry that its owner no longer has. Reports a deletion if it was readable.
    pub(crate) fn remove_with_change(&mut self, now: Instant, key: &str, changes: &mut Vec<KeyChange>) {
        let old = self.remove(key);
        changes.extend(old.and_then(|old| deletion(now, &old)));
    }

    /// Checks this state for `invariants`. The error names the violated condition.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let by_key = |entry: &Arc<Entry>| self.by_key.get(&entry.key).is_some_and(|held| Arc::ptr_eq(held, entry));
        let all = || self.by_version.iter().chain(self.superseded.iter());
        if self.by_version.len() + self.superseded.len() != self.by_key.len() || !all().all(by_key) {
            return Err("the index by version does not match the index by key");
        }
        if !self.by_version.iter().is_sorted_by_key(|entry| entry.value.version) {
            return Err("the index by version is out of order");
        }

        let ending = |entry: &&Arc<Entry>| entry.value.status != ValueStatus::Set;
        if all().filter(ending).count() != self.ending.len() || !self.ending.iter().all(|it| ending(&it) && by_key(it))
        {
            return Err("the index of expiring entries does not match the entries' statuses");
        }
        if !self.waiting.iter().all(|entry| self.ending.get(&entry.value.version) == Some(entry)) {
            return Err("an entry is queued for expiry but does not expire");
        }

        if self.bytes != self.by_key.iter().map(|entry| entry.bytes()).sum::<usize>() {
            return Err("the byte count is wrong");
        }
        if self.len != self.iter().count() {
            return Err("the count of keys is wrong");
        }
        let (entries, bytes) = (self.tombstones().count(), self.tombstones().map(|entry| entry.bytes()).sum());
        if self.tombstone_size != (TombstoneSize { entries, bytes }) {
            return Err("the count of tombstones is wrong");
        }
        if between(&self.ending, 0, self.last_gc_version).any(|entry| !self.is_superseded(entry.value.version)) {
            return Err("a tombstone or an expiring value at or below last_gc_version is still held");
        }
        Ok(())
    }
}

/// Returns the room that a state's tombstones take, in constant time.
#[must_use]
pub fn tombstone_size(state: &NodeState) -> TombstoneSize {
    state.tombstone_size
}

/// Returns the keys that [`NodeState::get`] reads differently in two states, in order. If they are copies of one state,
/// the time grows with the changes between them, and only logarithmically with the number of keys.
pub fn changed_keys<'a>(old: &'a NodeState, new: &'a NodeState) -> impl Iterator<Item = &'a str> {
    let read = |entry: Option<&'a Entry>| Some(&entry.filter(|entry| entry.value.is_readable())?.value.value);
    let changed = old.by_key.differences(&new.by_key).filter(move |(old, new)| read(*old) != read(*new));
    changed.filter_map(|(old, new)| Some(&*old.or(new)?.key))
}

/// Returns the entries with versions in `(from, up_to]`.
fn between(tree: &Tree<ByVersion>, from: u64, up_to: u64) -> impl Iterator<Item = &Arc<Entry>> {
    let entries = if from < up_to { Some(tree.iter_from(&(from + 1))) } else { None };
    entries.into_iter().flatten().take_while(move |entry| entry.value.version <= up_to)
}

fn is_listed(key: &str, value: &VersionedValue) -> bool {
    value.is_readable() && !key.starts_with(RESERVED_PREFIX)
}

fn is_past_grace(entry: &Entry, now: Instant, grace: Duration) -> bool {
    entry.value.changed_at + grace <= now
}

/// Returns the change that users see when an entry is removed, or `None` if it was a tombstone.
fn deletion(now: Instant, old: &Entry) -> Option<KeyChange> {
    if !old.value.is_readable() {
        return None;
    }
    let old_value = old.value.clone();
    let version = old_value.version;
    let status = ValueStatus::Deleted;
    let new = VersionedValue { value: Arc::from(""), version, status, changed_at: now };
    Some(KeyChange { key: old.key.clone(), old: Some(old_value), new })
}

mod apply;
#[cfg(feature = "record")]
mod saved;

#[cfg(test)]
mod tests;
