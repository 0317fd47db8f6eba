//! This node's own key-values, the only ones that it writes.
//!
//! Protocol: `versions`.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use super::entry::{ENTRY_OVERHEAD, Entry, entry_bytes};
use super::node_state::{
    ABSENT_KEY, AGENT_KEY, AUTHORITIES_KEY, FORGOTTEN_KEY, KeyChange, LEFT_KEY, NodeState, RESERVED_PREFIX,
};
use super::value::ValueStatus;
use crate::basics::map_names::{MARKER_KEY, WRITE_PREFIX, is_map_key, parse_marker};
use crate::basics::time::{Instant, Timers};
use crate::config::limits::Limits;

/// How long a key lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub enum Lifetime {
    /// Until it is deleted.
    Forever,
    /// Until the grace period (`marked_for_deletion_grace_period`) ends, like aiocluster's "set with TTL". The `get`
    /// of aiocluster peers does not return such values.
    GracePeriod,
    /// For this duration, after which this node deletes the key. Peers see a normal value followed by its deletion.
    /// If this node dies earlier, the value remains until the node is forgotten.
    For(Duration),
}

impl fmt::Display for Lifetime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lifetime::Forever => f.write_str("forever"),
            Lifetime::GracePeriod => f.write_str("until the grace period ends"),
            Lifetime::For(lifetime) => write!(f, "for {lifetime:?}"),
        }
    }
}

/// Why a key was not set or deleted. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SetError {
    /// The key begins with [`RESERVED_PREFIX`], is `cluster.key` on a `Cluster` with an encryption key, or belongs to
    /// the shared map of an [`Endpoint`](crate::Endpoint). Choose another key.
    ReservedKey {
        /// The key.
        key: String,
    },
    /// The key is longer than `limits.decode.max_key_bytes`.
    KeyTooLong {
        /// The key's length in bytes.
        bytes: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// The value is longer than `limits.decode.max_value_bytes`.
    ValueTooLong {
        /// The key.
        key: String,
        /// The value's length in bytes.
        bytes: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// The key and value do not fit in one packet, so they could never reach a peer.
    TooLargeForPacket {
        /// The key.
        key: String,
        /// The size in bytes of a packet that carries only this entry.
        bytes: usize,
        /// `max_payload_size`.
        max: usize,
    },
    /// The node already has `limits.max_keys_per_node` keys, including tombstones, and nine tenths of them are live.
    TooManyKeys {
        /// The key.
        key: String,
        /// The limit.
        max: usize,
    },
    /// The node's keys and values, plus [`ENTRY_OVERHEAD`] for each, would exceed `limits.max_state_bytes_per_node`.
    StateTooLarge {
        /// The key.
        key: String,
        /// The limit in bytes.
        max: usize,
    },
    /// The lifetime is zero. Delete the key instead.
    ZeroLifetime {
        /// The key.
        key: String,
    },
    /// The key's version differs from the expected one, because it was written in the meantime.
    VersionMismatch {
        /// The key.
        key: String,
        /// The expected version. `None` if the key was expected not to exist or to be deleted.
        expected: Option<u64>,
        /// The actual version, which may be that of a tombstone. `None` if the key does not exist.
        held: Option<u64>,
    },
    /// The node has begun to leave, so no peer would get the change.
    Left,
}

/// Ends the advice to raise a limit with the two others that a packet of these `bytes` must fit, so that one attempt is
/// enough. The figures leave room for the envelope.
fn advise_on_packets(f: &mut fmt::Formatter<'_>, bytes: usize) -> fmt::Result {
    const SPARE_BYTES: usize = 8_192;
    let payload = bytes.saturating_add(SPARE_BYTES);
    write!(f, " on every node, with a max_payload_size of at least {payload} ")?;
    write!(f, "and limits.decode.max_packet_bytes of at least {}", payload.saturating_mul(2))
}

impl fmt::Display for SetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetError::ReservedKey { key } if is_map_key(key) => {
                write!(f, "key {key:?} is reserved for the shared map; choose another key, or call set_shared")
            }
            SetError::ReservedKey { key } if !key.starts_with(RESERVED_PREFIX) => {
                write!(f, "key {key:?} is reserved for the ids of this node's encryption keys; ")?;
                write!(f, "to change those, edit the key file and reload it")
            }
            SetError::ReservedKey { key } => {
                write!(f, "key {key:?} begins with {RESERVED_PREFIX:?}, which is reserved; choose another key")
            }
            SetError::KeyTooLong { bytes, max } => {
                write!(f, "the key has {bytes} bytes; ")?;
                write!(f, "shorten it or raise limits.decode.max_key_bytes from {max} to at least {bytes}")?;
                advise_on_packets(f, *bytes)
            }
            SetError::ValueTooLong { key, bytes, max } => {
                write!(f, "the value of key {key:?} has {bytes} bytes; ")?;
                write!(f, "shorten it or raise limits.decode.max_value_bytes from {max} to at least {bytes}")?;
                advise_on_packets(f, key.len().saturating_add(*bytes))
            }
            SetError::TooLargeForPacket { key, bytes, max } => {
                write!(f, "key {key:?} and its value need a packet of {bytes} bytes; ")?;
                write!(
                    f,
                    "shorten the value or raise max_payload_size from {max} to at least {bytes} on every node, "
                )?;
                write!(f, "with limits.decode.max_packet_bytes of at least {}", bytes.saturating_mul(2))
            }
            SetError::TooManyKeys { key, max } => {
                write!(f, "key {key:?} would exceed limits.max_keys_per_node ({max}, including deleted keys); ")?;
                write!(f, "delete keys until a tenth of that is free, or raise the limit")
            }
            SetError::StateTooLarge { key, max } => {
                write!(
                    f,
                    "with key {key:?} this node's key-values would exceed {max} bytes, including {ENTRY_OVERHEAD} for \
                     each key; "
                )?;
                write!(f, "delete keys or raise limits.max_state_bytes_per_node")
            }
            SetError::ZeroLifetime { key } => {
                write!(f, "the lifetime of key {key:?} is zero; set a longer one, or delete the key")
            }
            SetError::VersionMismatch { key, expected, held } => {
                match held {
                    Some(held) => write!(f, "key {key:?} has version {held}, and ")?,
                    None => write!(f, "key {key:?} does not exist, and ")?,
                }
                match expected {
                    Some(expected) => write!(f, "version {expected} was expected; ")?,
                    None => write!(f, "was expected not to exist; ")?,
                }
                write!(f, "read it again and retry")
            }
            SetError::Left => f.write_str("the node has left, so the change would reach nobody; write before leaving"),
        }
    }
}

impl core::error::Error for SetError {}

/// A key-value that is about to be set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Write<'a> {
    pub(crate) key: &'a str,
    pub(crate) value: &'a str,
    /// Whether it is part of a change that [tells of this node's health](tells_of_health).
    pub(crate) is_urgent: bool,
}

impl<'a> Write<'a> {
    pub(crate) fn new(key: &'a str, value: &'a str) -> Write<'a> {
        Write { key, value, is_urgent: tells_of_health(key) }
    }
}

/// What counts towards the limits on one node's key-values.
#[derive(Clone, Copy, Debug)]
struct Size {
    entries: usize,
    bytes: usize,
}

impl Size {
    fn limit(limits: &Limits) -> Size {
        Size { entries: limits.max_keys_per_node, bytes: limits.max_state_bytes_per_node }
    }

    /// Returns what is left if one of this many parts stays free.
    fn sparing(self, parts: usize) -> Size {
        Size { entries: self.entries - self.entries.div_ceil(parts), bytes: self.bytes - self.bytes.div_ceil(parts) }
    }

    fn fits(self, room: Size) -> bool {
        self.entries <= room.entries && self.bytes <= room.bytes
    }

    fn remove(&mut self, key: &str, value: &str) {
        self.entries -= 1;
        self.bytes -= entry_bytes(key, value);
    }
}

/// This node's own key-values, their deadlines, and its heartbeat.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OwnState {
    pub(crate) heartbeat: u64,
    /// The number that this node raises to refute accusations.
    pub(crate) incarnation: u64,
    state: Arc<NodeState>,
    /// The deletion deadlines of keys set with `Lifetime::For`.
    lifetimes: Timers<Arc<str>>,
    /// Whether the state holds `LEFT_KEY`. Nearly every input asks.
    has_left: bool,
    /// A key that `set` and `delete` leave as it is.
    pub(crate) pinned: Option<Arc<str>>,
    /// Whether the user's writes of the shared map's keys are refused. Only an endpoint sets it, and none is recorded.
    #[cfg_attr(feature = "record", serde(skip))]
    pub(crate) reserves_map_keys: bool,
    /// Whether the user has asked such an endpoint to leave. Until its farewell, only the map may still write.
    #[cfg_attr(feature = "record", serde(skip))]
    pub(crate) awaits_handover: bool,
}

impl OwnState {
    pub(crate) fn state(&self) -> &Arc<NodeState> {
        &self.state
    }

    /// Returns a copy for a batch to change, in constant time: it shares the key-values, and has none of the lifetimes.
    pub(crate) fn draft(&self) -> OwnState {
        OwnState { state: Arc::clone(&self.state), lifetimes: Timers::default(), pinned: self.pinned.clone(), ..*self }
    }

    /// Takes over a [draft](OwnState::draft) in which these `keys` were set or deleted.
    pub(crate) fn adopt<'a>(&mut self, draft: OwnState, keys: impl Iterator<Item = &'a str>) {
        self.state = draft.state;
        keys.for_each(|key| self.lifetimes.cancel(key));
        for (at, key) in draft.lifetimes.iter() {
            self.lifetimes.set(Arc::clone(key), *at);
        }
    }

    /// Sets a key, replaces its lifetime, and returns its version. The same value keeps its version, unless the old or
    /// the new lifetime is `GracePeriod`. The caller checks the limits.
    pub(crate) fn set(
        &mut self,
        now: Instant,
        key: &str,
        value: &str,
        lifetime: Lifetime,
        changes: &mut Vec<KeyChange>,
    ) -> u64 {
        if self.pinned.as_deref() == Some(key)
            && let Some(held) = self.state.get_versioned(key)
        {
            return held.version;
        }

        let status = match lifetime {
            Lifetime::GracePeriod => ValueStatus::DeleteAfterTtl,
            Lifetime::Forever | Lifetime::For(_) => ValueStatus::Set,
        };
        match lifetime {
            Lifetime::For(duration) => self.lifetimes.set(Arc::from(key), now + duration),
            _ => self.lifetimes.cancel(key),
        }

        // Restarting a grace period needs a new version, because that is how replicas learn of it.
        let unchanged = self
            .state
            .get_versioned(key)
            .filter(|held| held.status == ValueStatus::Set && status == ValueStatus::Set && &*held.value == value);
        match unchanged {
            Some(held) => held.version,
            None => Arc::make_mut(&mut self.state).write(now, Arc::from(key), Arc::from(value), status, changes),
        }
    }

    /// Deletes a key and returns the tombstone's version, or `None` if there was nothing to delete.
    pub(crate) fn delete(&mut self, now: Instant, key: &str, changes: &mut Vec<KeyChange>) -> Option<u64> {
        if self.pinned.as_deref() == Some(key) {
            return None;
        }

        self.state.get(key)?;
        self.lifetimes.cancel(key);
        let state = Arc::make_mut(&mut self.state);
        Some(state.write(now, Arc::from(key), Arc::from(""), ValueStatus::Deleted, changes))
    }

    /// Keeps a key readable until the grace period ends. Returns its new version, or `None` if the key does not exist
    /// or is deleted.
    pub(crate) fn delete_after_ttl(&mut self, now: Instant, key: &str, changes: &mut Vec<KeyChange>) -> Option<u64> {
        let value = self.state.get_versioned(key).filter(|held| held.is_readable())?.value.clone();
        Some(self.set(now, key, &value, Lifetime::GracePeriod, changes))
    }

    /// Writes the reserved key that announces this node's leave, and returns its version.
    ///
    /// No `Lifetime::For` ends after it: members that hold the farewell look for no later write, and would miss the deletion.
    pub(crate) fn mark_left(&mut self, now: Instant) -> u64 {
        self.lifetimes = Timers::default();
        self.has_left = true;
        let state = Arc::make_mut(&mut self.state);
        state.write(now, Arc::from(LEFT_KEY), Arc::from("1"), ValueStatus::Set, &mut Vec::new())
    }

    /// Returns whether this node has announced its leave.
    pub(crate) fn has_left(&self) -> bool {
        self.has_left
    }

    /// Returns the earliest deadline of a key set with `Lifetime::For`.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.lifetimes.next()
    }

    /// Returns the keys set with `Lifetime::For`, each after its deadline.
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = &(Instant, Arc<str>)> {
        self.lifetimes.iter()
    }

    /// Deletes the keys whose `Lifetime::For` has ended.
    ///
    /// Protocol: `lifetimes`.
    pub(crate) fn expire_lifetimes(&mut self, now: Instant, changes: &mut Vec<KeyChange>) {
        while let Some((_, key)) = self.lifetimes.pop(now) {
            self.delete(now, &key, changes);
        }
    }

    /// Deletes the values and collects the tombstones whose grace period is over. Returns whether any were collected.
    ///
    /// Protocol: `tombstones`.
    pub(crate) fn collect(&mut self, now: Instant, grace: Duration, changes: &mut Vec<KeyChange>) -> bool {
        if self.state.has_expired(now, grace) {
            Arc::make_mut(&mut self.state).expire(now, grace, changes);
        }
        let Some(up_to) = self.state.collectable(now, grace) else { return false };
        Arc::make_mut(&mut self.state).follow_gc(now, up_to, changes);
        true
    }

    /// Gives new versions to the values at or below `up_to` that are in their grace period.
    pub(crate) fn keep_fading(&mut self, up_to: u64) {
        Arc::make_mut(&mut self.state).renew_fading(up_to);
    }

    /// Collects this node's tombstones up to `last_gc`, because a peer has already done so.
    pub(crate) fn adopt_gc(&mut self, now: Instant, last_gc: u64, changes: &mut Vec<KeyChange>) {
        Arc::make_mut(&mut self.state).follow_gc(now, last_gc, changes);
    }

    /// Gives new versions to the live keys at or below `last_gc_version`. Returns the number of keys.
    pub(crate) fn reversion_below_gc(&mut self) -> usize {
        let up_to = self.state.last_gc_version();
        Arc::make_mut(&mut self.state).assign_new_versions(up_to)
    }

    /// Gives every live key a new version. Returns the number of keys.
    pub(crate) fn republish(&mut self) -> usize {
        let up_to = self.state.max_version();
        Arc::make_mut(&mut self.state).assign_new_versions(up_to)
    }

    /// Gives new versions to the live keys at or below `last_gc_version`, for when an unmarked peer holds a replica.
    /// Returns the number of keys.
    ///
    /// Unmarked peers collect this node's tombstones on their own clock and pass `last_gc_version` on. The unmarked
    /// receiver then drops live keys at or below it (defects 3, 20). Keys above it are safe. There is rarely anything
    /// to do: after one pass, every live key is above all tombstones of the next grace period.
    pub(crate) fn keep_live_above_gc(&mut self) -> usize {
        if self.has_live_below_gc() { self.reversion_below_gc() } else { 0 }
    }

    /// Returns whether any live key has a version at or below `last_gc_version`.
    pub(crate) fn has_live_below_gc(&self) -> bool {
        self.state.news(0, self.state.last_gc_version()).any(|entry| entry.value.is_readable())
    }

    /// See [`NodeState::move_past`].
    pub(crate) fn move_past(&mut self, version: u64) {
        Arc::make_mut(&mut self.state).move_past(version);
    }

    /// Checks that the key-value fits the limits, and that its lifetime is not zero. `packet_bytes` is the size of a
    /// packet that carries only this key-value. The keys and tombstones that yield to it do not count: see
    /// [`make_room`](OwnState::make_room).
    pub(crate) fn check_limits(
        &self,
        write: Write<'_>,
        lifetime: Lifetime,
        packet_bytes: usize,
        max_payload_size: usize,
        limits: &Limits,
    ) -> Result<(), SetError> {
        let Write { key, value, .. } = write;
        let named = || key.to_string();
        if lifetime == Lifetime::For(Duration::ZERO) {
            return Err(SetError::ZeroLifetime { key: named() });
        }
        let max = limits.decode.max_key_bytes;
        if key.len() > max {
            return Err(SetError::KeyTooLong { bytes: key.len(), max });
        }
        let max = limits.decode.max_value_bytes;
        if value.len() > max {
            return Err(SetError::ValueTooLong { key: named(), bytes: value.len(), max });
        }
        if packet_bytes > max_payload_size {
            return Err(SetError::TooLargeForPacket { key: named(), bytes: packet_bytes, max: max_payload_size });
        }

        if self.has_room(write, Size::limit(limits)) || self.yielding_tombstones(write, limits).is_some() {
            return Ok(());
        }
        let mut size = self.size_with(write);
        for yielding in self.yielding_to(key).iter().flatten() {
            // An urgent write counts no tombstone at all.
            if let Some(held) = self.state.get_versioned(yielding).filter(|held| held.is_readable() || !write.is_urgent)
            {
                size.remove(yielding, &held.value);
            }
        }
        if write.is_urgent {
            self.tombstones_beside(key).for_each(|tombstone| size.remove(&tombstone.key, &tombstone.value.value));
        }

        let max = limits.max_keys_per_node;
        if size.entries > max && self.state.get_versioned(key).is_none() {
            return Err(SetError::TooManyKeys { key: named(), max });
        }
        let max = limits.max_state_bytes_per_node;
        if size.bytes > max {
            return Err(SetError::StateTooLarge { key: named(), max });
        }
        Ok(())
    }

    /// Collects tombstones early, or else withdraws less important keys, until this key-value fits beside the rest.
    /// Receivers would count the tombstones of withdrawn keys, so all are then collected at once. That resets the replicas.
    ///
    /// Protocol: `reserved-yields`.
    pub(crate) fn make_room(&mut self, now: Instant, write: Write<'_>, limits: &Limits, changes: &mut Vec<KeyChange>) {
        let room = Size::limit(limits);
        if self.has_room(write, room) {
            return;
        }
        if let Some(version) = self.yielding_tombstones(write, limits) {
            return self.collect_early(now, version);
        }

        for group in self.yielding_to(write.key) {
            let state = Arc::make_mut(&mut self.state);
            for yielding in group {
                self.lifetimes.cancel(&*yielding);
                state.write(now, yielding, Arc::from(""), ValueStatus::Deleted, changes);
            }
            self.collect_early(now, self.state.max_version());

            if self.has_room(write, room) {
                return;
            }
        }
    }

    /// Collects the tombstones up to `version`, and keeps the values whose grace period is still running.
    fn collect_early(&mut self, now: Instant, version: u64) {
        let state = Arc::make_mut(&mut self.state);
        state.renew_fading(version);
        state.follow_gc(now, version, &mut Vec::new());
    }

    /// Returns the version up to which tombstones give up their room to `write`, if that is enough.
    ///
    /// A replica that has missed a collected tombstone must fetch all keys again. So the oldest go first, and an ordinary
    /// write leaves enough of them for a replica that lags. Otherwise, a busy writer would reset its replicas without end.
    ///
    /// Protocol: `tombstones-yield`.
    fn yielding_tombstones(&self, write: Write<'_>, limits: &Limits) -> Option<u64> {
        let collected_to_fit = |room: Size| {
            let mut size = self.size_with(write);
            self.tombstones_beside(write.key).find_map(|tombstone| {
                size.remove(&tombstone.key, &tombstone.value.value);
                size.fits(room).then_some(tombstone.value.version)
            })
        };

        let room = Size::limit(limits);
        match collected_to_fit(room.sparing(10)) {
            Some(_) => collected_to_fit(room.sparing(20)),
            None if write.is_urgent => collected_to_fit(room),
            None => None,
        }
    }

    /// Returns the tombstones of all keys but `key`, the oldest first.
    fn tombstones_beside(&self, key: &str) -> impl Iterator<Item = &Arc<Entry>> {
        self.state.tombstones().filter(move |tombstone| *tombstone.key != *key)
    }

    /// Returns the held keys that give up their room to `key`, in groups that go together, the least important first.
    /// Those are the shared map's writes, which messages can carry too.
    fn yielding_to(&self, key: &str) -> Vec<Vec<Arc<str>>> {
        let mut groups = Vec::new();
        if self.state.get(MARKER_KEY).and_then(parse_marker).is_some() {
            if key.starts_with(WRITE_PREFIX) {
                return groups;
            }
            groups.push(self.state.keys_with_prefix(WRITE_PREFIX).cloned().collect());
        }

        let yielding = [FORGOTTEN_KEY, AGENT_KEY, ABSENT_KEY, AUTHORITIES_KEY];
        for reserved in yielding.into_iter().take_while(|reserved| *reserved != key) {
            groups.push(Vec::from_iter(self.state.get_versioned(reserved).map(|_| Arc::from(reserved))));
        }
        groups.retain(|group| !group.is_empty());
        groups
    }

    /// Returns whether the key-value fits. Far from the limits, that needs no lookup of its key.
    fn has_room(&self, write: Write<'_>, room: Size) -> bool {
        self.size_with_new(write).fits(room) || self.size_with(write).fits(room)
    }

    /// Returns the size that this state would have with the key-value.
    fn size_with(&self, write: Write<'_>) -> Size {
        let mut size = self.size_with_new(write);
        if let Some(held) = self.state.get_versioned(write.key) {
            size.remove(write.key, &held.value);
        }
        size
    }

    /// Returns that size if the key is new.
    fn size_with_new(&self, Write { key, value, .. }: Write<'_>) -> Size {
        Size { entries: self.state.entries() + 1, bytes: self.state.bytes() + entry_bytes(key, value) }
    }

    /// Checks this state for `invariants`. The error names the violated condition.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        if self.has_left != self.state.get(LEFT_KEY).is_some() {
            return Err("has_left disagrees with the key-values");
        }
        self.state.check()
    }
}

/// Returns whether a change of this key may publish a drain, a failure or a recovery.
pub(crate) fn tells_of_health(key: &str) -> bool {
    key == "mode" || ["service.", "agent.", RESERVED_PREFIX].iter().any(|prefix| key.starts_with(prefix))
}

/// Returns an error if the key is reserved for the protocol.
pub(crate) fn check_key(key: &str) -> Result<(), SetError> {
    if key.starts_with(RESERVED_PREFIX) {
        return Err(SetError::ReservedKey { key: key.to_string() });
    }
    Ok(())
}

#[cfg(test)]
mod tests;
