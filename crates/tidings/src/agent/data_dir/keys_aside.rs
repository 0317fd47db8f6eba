//! The agent's own keys that are set aside. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::keys_file::Row;
use super::set_aside::{Aside, Reason};

/// The writes of each key. A host that moves twice may have several.
#[derive(Debug, Default)]
pub(super) struct KeysAside {
    writes: BTreeMap<String, Vec<OldWrite>>,
    /// The keys whose rows the file has yet to get.
    changed: BTreeSet<String>,
}

/// The file holds this as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct OldWrite {
    /// `None` for a deletion.
    pub(super) value: Option<String>,
    pub(super) written_ms: i64,
    pub(super) expires_ms: Option<i64>,
    pub(super) why: Reason,
}

/// For each key, all its writes. A key without any has no row.
pub(super) type AsideChanges = Vec<(String, Vec<OldWrite>)>;

impl OldWrite {
    pub(super) fn listed(&self, key: &str) -> Aside {
        let stamp = self.written_ms.unsigned_abs();
        Aside { key: key.to_owned(), value: self.value.clone(), is_shared: false, stamp, reason: self.why.clone() }
    }
}

impl KeysAside {
    pub(super) fn new(stored: AsideChanges) -> KeysAside {
        KeysAside { writes: stored.into_iter().collect(), changed: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, rows: Vec<Row>, why: &Reason) {
        for Row { key, value, written_ms, expires_ms, .. } in rows {
            self.changed.insert(key.clone());
            let writes = self.writes.entry(key).or_default();
            writes.retain(|earlier| earlier.value != value);
            writes.push(OldWrite { value, written_ms, expires_ms, why: why.clone() });
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &OldWrite)> {
        self.writes.iter().flat_map(|(key, writes)| writes.iter().map(move |write| (key.as_str(), write)))
    }

    /// Drops the writes that the key has now got again.
    pub(super) fn note_write(&mut self, key: &str, value: Option<&str>) {
        let Some(writes) = self.writes.get_mut(key) else { return };
        if writes.extract_if(.., |write| write.value.as_deref() == value).count() > 0 {
            self.changed.insert(key.to_owned());
        }
        if writes.is_empty() {
            self.writes.remove(key);
        }
    }

    pub(super) fn remove(&mut self, is_unwanted: impl Fn(&OldWrite) -> bool) {
        self.writes.retain(|key, writes| {
            if writes.extract_if(.., |write| is_unwanted(write)).count() > 0 {
                self.changed.insert(key.clone());
            }
            !writes.is_empty()
        });
    }

    /// Returns the changed rows. If their commit fails, the next one stores everything.
    pub(super) fn take_changes(&mut self) -> AsideChanges {
        std::mem::take(&mut self.changed).iter().map(|key| self.row(key)).collect()
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn rows(&self) -> AsideChanges {
        self.writes.keys().map(|key| self.row(key)).collect()
    }

    /// The writes of other directories stay there, and only a first start reports them.
    fn row(&self, key: &str) -> (String, Vec<OldWrite>) {
        let own =
            self.writes.get(key).into_iter().flatten().filter(|it| !matches!(it.why, Reason::OtherDirectory { .. }));
        (key.to_owned(), own.cloned().collect())
    }
}
