//! The record as entries of text, which the agent copies to its data directory. Later versions must read them.

use std::fmt;
use std::mem::take;

use serde_json::{from_str, to_string};

use super::Record;

/// With more changes than this, as when nobody stores them, all entries count as changed.
const MAX_CHANGES: usize = 10_000;

/// Names an entry of a [`Record`]. Its `Display` form is stored, and sorts rows by their number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// An absence of a member.
    MemberRow(u64),
    /// An absence of an instance.
    InstanceRow(u64),
    /// A present member.
    Member(String),
    /// A lost service.
    Loss(String),
    /// A member that an operator has made the node forget.
    Forgotten(String),
    /// The seeds at which the node has known a member.
    Seeds,
    /// The last time at which the node is known to have been watching.
    Watched,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::MemberRow(id) => write!(f, "member/{id:010}"),
            Key::InstanceRow(id) => write!(f, "instance/{id:010}"),
            Key::Member(name) => write!(f, "present/{name}"),
            Key::Loss(name) => write!(f, "loss/{name}"),
            Key::Forgotten(name) => write!(f, "forgotten/{name}"),
            Key::Seeds => f.write_str("seeds/known"),
            Key::Watched => f.write_str("watched/until"),
        }
    }
}

impl Record {
    /// Adds a stored entry. Returns `None` if this version does not understand it.
    pub fn restore(&mut self, key: &str, value: &str) -> Option<()> {
        match key.split_once('/')? {
            ("member", id) => self.member_rows.insert(id.parse().ok()?, from_str(value).ok()?),
            ("instance", id) => self.instance_rows.insert(id.parse().ok()?, from_str(value).ok()?),
            ("present", name) => _ = self.members.insert(name.to_owned(), from_str(value).ok()?),
            ("loss", name) => _ = self.losses.insert(name.to_owned(), from_str(value).ok()?),
            ("forgotten", name) => _ = self.forgotten.insert(name.to_owned(), from_str(value).ok()?),
            ("seeds", "known") => self.known_seeds = from_str(value).ok()?,
            ("watched", "until") => self.watched_until = from_str(value).ok()?,
            _ => return None,
        }
        Some(())
    }

    /// Stops expecting the stored members and services, because the node may have moved to another cluster.
    pub fn expect_nobody(&mut self) {
        self.changed.extend(take(&mut self.members).into_keys().map(Key::Member));
        self.changed.extend(take(&mut self.losses).into_keys().map(Key::Loss));
        self.member_rows.update_open(|row| row.is_lost(), |row| row.is_excused = true);
        self.excuse_marks(|_| true);
    }

    /// Returns whether this is the record that continues the stored one. Until then, it must not be stored.
    #[must_use]
    pub fn has_started(&self) -> bool {
        !self.own_name.is_empty()
    }

    /// Returns an entry as JSON, or `None` if it was removed.
    #[must_use]
    pub fn entry(&self, key: &Key) -> Option<String> {
        let entry = match key {
            Key::MemberRow(id) => to_string(self.member_rows.get(*id)?),
            Key::InstanceRow(id) => to_string(self.instance_rows.get(*id)?),
            Key::Member(name) => to_string(self.members.get(name)?),
            Key::Loss(name) => to_string(self.losses.get(name)?),
            Key::Forgotten(name) => to_string(self.forgotten.get(name)?),
            Key::Seeds if self.known_seeds.is_empty() => return None,
            Key::Seeds => to_string(&self.known_seeds),
            Key::Watched => to_string(&self.watched_until?),
        };
        entry.ok()
    }

    /// Returns the keys of all entries.
    #[must_use]
    pub fn keys(&self) -> Vec<Key> {
        let mut keys = Vec::from_iter(self.forgotten.keys().cloned().map(Key::Forgotten));
        keys.extend(self.instance_rows.iter().map(|(id, _)| Key::InstanceRow(id)));
        keys.extend(self.losses.keys().cloned().map(Key::Loss));
        keys.extend(self.member_rows.iter().map(|(id, _)| Key::MemberRow(id)));
        keys.extend(self.members.keys().cloned().map(Key::Member));
        if !self.known_seeds.is_empty() {
            keys.push(Key::Seeds);
        }
        if self.watched_until.is_some() {
            keys.push(Key::Watched);
        }
        keys
    }

    /// Returns whether [`take_changes`](Record::take_changes) would find any.
    #[must_use]
    pub fn has_changes(&self) -> bool {
        self.has_overflowed || self.count_changes() > 0
    }

    fn count_changes(&self) -> usize {
        self.changed.len() + self.member_rows.changed.len() + self.instance_rows.changed.len()
    }

    /// Returns the keys whose entries have changed since the last call, or `None` if any may have.
    pub fn take_changes(&mut self) -> Option<Vec<Key>> {
        let mut keys = Vec::from_iter(take(&mut self.changed));
        keys.extend(take(&mut self.member_rows.changed).into_iter().map(Key::MemberRow));
        keys.extend(take(&mut self.instance_rows.changed).into_iter().map(Key::InstanceRow));
        (!take(&mut self.has_overflowed)).then_some(keys)
    }

    pub(super) fn bound_changes(&mut self) {
        if self.count_changes() > MAX_CHANGES {
            self.take_changes();
            self.has_overflowed = true;
        }
    }
}
