//! The expected key-values: everything that the nodes' users have written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::{Instant, Lifetime, NodeId};

/// The writes of every node's user. Each value starts with the number of its write, so all values are unique.
#[derive(Debug, Default)]
pub(crate) struct History {
    owners: BTreeMap<NodeId, Owner>,
    writes: u64,
    /// Names that several processes use at the same time, or that strangers lie about.
    doubtful_names: BTreeSet<String>,
    /// Names under which liars may forge keys.
    slandered_names: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Owner {
    /// The key and value of every write under this id, by write number.
    written: BTreeMap<u64, (String, String)>,
    /// The key-values that the current run should have.
    told: BTreeMap<String, Told>,
    /// Whether two runs have used this id, so that peers may for a while hold data that the current run lacks.
    is_doubtful: bool,
    /// When the current run began to leave, on its clock. It writes nothing after its farewell.
    left_at: Option<Instant>,
}

#[derive(Debug)]
struct Told {
    value: String,
    /// The expiry time, on the owner's clock.
    until: Instant,
    /// Whether the value has a `Lifetime::For`, which only a write of its owner ends.
    needs_tombstone: bool,
}

/// Parses the number of the write that produced `value`.
pub(crate) fn write_of(value: &str) -> Option<u64> {
    value.split(':').next()?.parse().ok()
}

impl History {
    /// Returns a unique value of about `len` bytes for the next write.
    pub(crate) fn next_value(&mut self, len: usize) -> String {
        self.writes += 1;
        let number = format!("{}:", self.writes);
        let padding = len.saturating_sub(number.len());
        number + &"v".repeat(padding)
    }

    /// Records the start of a run, which has no keys yet.
    pub(crate) fn begin(&mut self, id: &NodeId) {
        let is_second = self.owners.contains_key(id);
        let owner = self.owners.entry(id.clone()).or_default();
        owner.told.clear();
        owner.left_at = None;
        owner.is_doubtful |= is_second;
    }

    /// Records that a run has changed its id. The expected key-values move to the new id.
    pub(crate) fn moved(&mut self, old: &NodeId, new: &NodeId) {
        let Some(owner) = self.owners.get_mut(old) else { return };
        let told = std::mem::take(&mut owner.told);
        let moved = Owner { written: owner.written.clone(), told, ..*owner };
        self.owners.insert(new.clone(), moved);
    }

    /// Records that a run begins to leave, at `now` on its clock.
    pub(crate) fn leave(&mut self, id: &NodeId, now: Instant) {
        self.owners.entry(id.clone()).or_default().left_at = Some(now);
    }

    /// Records that a node's user has set a key, at `now` on the node's clock.
    pub(crate) fn set(
        &mut self,
        id: &NodeId,
        now: Instant,
        key: &str,
        value: &str,
        lifetime: Lifetime,
        grace: Duration,
    ) {
        let until = match lifetime {
            Lifetime::Forever => Instant::FAR_FUTURE,
            Lifetime::GracePeriod => now + grace,
            Lifetime::For(duration) => now + duration,
        };
        let owner = self.owners.entry(id.clone()).or_default();
        let needs_tombstone = matches!(lifetime, Lifetime::For(_));
        owner.told.insert(key.to_string(), Told { value: value.to_string(), until, needs_tombstone });
        if let Some(write) = write_of(value) {
            owner.written.insert(write, (key.to_string(), value.to_string()));
        }
    }

    /// Records that a node's user has deleted a key.
    pub(crate) fn delete(&mut self, id: &NodeId, key: &str) {
        if let Some(owner) = self.owners.get_mut(id) {
            owner.told.remove(key);
        }
    }

    /// Records that an existing key expires at `until`, on its owner's clock.
    pub(crate) fn delete_after(&mut self, id: &NodeId, key: &str, until: Instant) {
        if let Some(told) = self.owners.get_mut(id).and_then(|owner| owner.told.get_mut(key)) {
            told.until = until;
            told.needs_tombstone = false;
        }
    }

    /// Records a write at a second process with the same id. Peers may show the value, but are not expected to.
    pub(crate) fn set_at_clone(&mut self, id: &NodeId, key: &str, value: &str) {
        let owner = self.owners.entry(id.clone()).or_default();
        if let Some(write) = write_of(value) {
            owner.written.insert(write, (key.to_string(), value.to_string()));
        }
    }

    /// Marks a name as doubtful: peers may hold data under this name that its process never wrote.
    pub(crate) fn doubt(&mut self, name: &str) {
        self.doubtful_names.insert(name.to_string());
    }

    /// Marks a name as doubtful, and allows forged values under it.
    pub(crate) fn slander(&mut self, name: &str) {
        self.doubt(name);
        self.slandered_names.insert(name.to_string());
    }

    /// Discards the writes of a run that all nodes must have forgotten by now.
    pub(crate) fn forget(&mut self, id: &NodeId) {
        self.owners.remove(id);
    }

    /// Returns whether peers may hold data under this id or name that the current run never wrote.
    pub(crate) fn is_doubtful(&self, id: &NodeId) -> bool {
        self.owners.get(id).is_some_and(|owner| owner.is_doubtful) || self.is_name_doubtful(id.name())
    }

    pub(crate) fn is_name_doubtful(&self, name: &str) -> bool {
        self.doubtful_names.contains(name)
    }

    /// Returns whether this key-value was ever written under `id`, or may have been forged by a liar.
    pub(crate) fn has_written(&self, id: &NodeId, key: &str, value: &str) -> bool {
        if self.slandered_names.contains(id.name()) && write_of(value).is_none() {
            return true;
        }
        let written = self.owners.get(id).zip(write_of(value)).and_then(|(owner, write)| owner.written.get(&write));
        written.is_some_and(|(k, v)| k == key && v == value)
    }

    /// Compares `shown` with the expected key-values of `id`, at `now` on the owner's clock. Keys may expire up to
    /// `slack` early or late.
    ///
    /// # Errors
    /// Returns an error for the first key that is missing, left over or outdated.
    pub(crate) fn compare<'a>(
        &self,
        id: &NodeId,
        now: Instant,
        slack: Duration,
        shown: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), String> {
        let shown: BTreeMap<&str, &str> = shown.collect();
        let empty = BTreeMap::new();
        let told = self.owners.get(id).map_or(&empty, |owner| &owner.told);
        let left_at = self.owners.get(id).and_then(|owner| owner.left_at);
        for (key, told) in told {
            let shown = shown.get(key.as_str());
            if told.until > now + slack && shown != Some(&told.value.as_str()) {
                return Err(format!("key {key:?} of {id} is {shown:?} and should be {:?}", told.value));
            }
            // Guarantee 5: a value "may outlive its lifetime if the owner [...] has died or left".
            let expires_until = left_at.filter(|_| told.needs_tombstone).unwrap_or(now);
            if let Some(shown) = shown.filter(|_| told.until + slack <= expires_until) {
                return Err(format!("key {key:?} of {id} is {shown:?} but expired at {:?}", told.until));
            }
        }
        match shown.keys().find(|key| !told.contains_key(**key)) {
            Some(key) => Err(format!("key {key:?} of {id} is shown, but was deleted or never set")),
            None => Ok(()),
        }
    }
}
