//! The rows of a [`MapFile`] that are set aside. They stay in the file until the map has them, or the operator discards them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_tokio::SharedEntry;

use super::map_file::{self, MapFile, Rows, Section};
use super::set_aside::{Aside, Reason};

impl MapFile {
    /// Stages entries that the map does not get, with the next commit.
    pub(super) fn set_aside(&mut self, reason: &Reason, entries: Vec<SharedEntry>) {
        let section = Section::Aside(reason.clone().into());
        for entry in entries {
            self.stage(section.clone(), Arc::clone(&entry.key), Some(entry));
        }
    }

    /// Stages rows of any section as another cluster's. The same rows get the same place, so a crash doubles nothing.
    pub(super) fn set_foreign(&mut self, rows: Rows) {
        let mut sections: BTreeMap<Section, Vec<SharedEntry>> = BTreeMap::new();
        for ((section, _), entry) in rows {
            sections.entry(section).or_default().push(entry);
        }
        for (section, entries) in sections {
            let label = section.label(self.cluster_id());
            let batch = entries.iter().fold(0, |sum, entry| sum ^ map_file::checksum(&label, entry)).cast_unsigned();
            self.set_aside(&Reason::OtherCluster { batch }, entries);
        }
    }

    /// Returns the rows that are set aside, last key first.
    fn aside_rows(&self) -> impl Iterator<Item = (&Reason, &SharedEntry)> {
        self.rows().rev().map_while(|(section, entry)| match section {
            Section::Aside(reason) => Some((&**reason, entry)),
            Section::Map | Section::Dormant(_) => None,
        })
    }

    fn in_map(&self, entry: &SharedEntry) -> Option<&SharedEntry> {
        self.row(&Section::Map, &entry.key)
    }

    fn is_lacking(&self, reason: &Reason, entry: &SharedEntry) -> bool {
        is_lacking(reason, entry.value.as_deref(), entry.stamp, self.in_map(entry))
    }

    fn lacking(&self) -> impl Iterator<Item = (&Reason, &SharedEntry)> {
        self.aside_rows().filter(|(reason, entry)| self.is_lacking(reason, entry))
    }

    /// Returns whether the map must stay closed: this host has written what it lacks, in another directory, or under a former
    /// id while it has nothing under this one.
    pub(super) fn must_hold(&self) -> bool {
        let has_none = || {
            self.rows().next().is_none_or(|(section, _)| *section != Section::Map)
                && self.aside_rows().all(|(reason, _)| *reason != Reason::MayBeDeleted)
        };
        self.lacking().any(|(reason, _)| matches!(reason, Reason::OtherDirectory { .. }))
            || (self.lacking().any(|(reason, _)| matches!(reason, Reason::FormerId { .. })) && has_none())
    }

    /// Returns the writes that the operator has to decide on.
    pub(super) fn list(&self) -> Vec<Aside> {
        let mut writes = Vec::from_iter(self.lacking().map(|(reason, entry)| listed(reason, entry)));
        writes.reverse();
        writes
    }

    /// Returns the listed writes to restore, and the entries that do it. These replace later writes only for named `keys`.
    ///
    /// Without names, they include the deletions of keys that the map lacks, which keep another host's older copy out.
    pub(super) fn to_restore(&self, keys: Option<&BTreeSet<String>>) -> (Vec<Aside>, Vec<SharedEntry>) {
        let mut latest: BTreeMap<&str, (&Reason, &SharedEntry)> = BTreeMap::new();
        for row @ (reason, entry) in self.aside_rows() {
            let is_wanted = match keys {
                Some(keys) => keys.contains(&*entry.key) && self.is_lacking(reason, entry),
                None => self.in_map(entry).is_none_or(|it| it.stamp < entry.stamp && self.is_lacking(reason, entry)),
            };
            if is_wanted && latest.get(&*entry.key).is_none_or(|(_, other)| other.stamp < entry.stamp) {
                latest.insert(&entry.key, row);
            }
        }

        let winning = |(_, entry): &(&Reason, &SharedEntry)| {
            let stamp = self.in_map(entry).map_or(0, |it| it.stamp + 1).max(entry.stamp);
            SharedEntry::new(Arc::clone(&entry.key), entry.value.clone(), stamp)
        };
        let writes = latest.values().filter(|(reason, entry)| self.is_lacking(reason, entry));
        (writes.map(|(reason, entry)| listed(reason, entry)).collect(), latest.values().map(winning).collect())
    }

    /// Stages the removal of the rows that are no longer lacking. Those of a former id go only once they were carried over. If
    /// the keys merely have later values here, the host may yet return to that cluster.
    pub(super) fn prune(&mut self) {
        let values = || self.aside_rows().filter(|(_, entry)| entry.value.is_some());
        let mut carried_over =
            BTreeSet::from_iter(values().filter(|(_, it)| self.in_map(it) == Some(it)).map(|(reason, _)| reason));
        self.lacking().for_each(|(reason, _)| _ = carried_over.remove(reason));
        let carried_over = BTreeSet::from_iter(carried_over.into_iter().cloned());

        self.remove(|file, reason, entry| match reason {
            Reason::FormerId { .. } => carried_over.contains(reason),
            _ => !file.is_lacking(reason, entry),
        });
    }

    /// Stages the removal of some rows that are set aside.
    pub(super) fn remove(&mut self, is_unwanted: impl Fn(&MapFile, &Reason, &SharedEntry) -> bool) {
        let unwanted = self.aside_rows().filter(|(reason, entry)| is_unwanted(self, reason, entry));
        for (reason, key) in Vec::from_iter(unwanted.map(|(reason, entry)| (reason.clone(), Arc::clone(&entry.key)))) {
            self.stage(Section::Aside(reason.into()), key, None);
        }
    }
}

/// Returns whether the operator has to decide on a write, if the map has the `present` entry. A later write ends that, unless
/// its writer may never have known of this one.
pub(super) fn is_lacking(reason: &Reason, value: Option<&str>, stamp: u64, present: Option<&SharedEntry>) -> bool {
    let is_later = present.is_none_or(|it| it.stamp < stamp);
    let differs = present.and_then(|it| it.value.as_deref()) != value;
    match reason {
        Reason::MayBeDeleted | Reason::FormerId { .. } => value.is_some() && is_later,
        Reason::OtherDirectory { .. } | Reason::FormerName { .. } => differs && is_later,
        Reason::OtherCluster { .. } => differs && (value.is_some() || is_later),
        Reason::WrittenAlone => differs,
    }
}

fn listed(reason: &Reason, entry: &SharedEntry) -> Aside {
    let (key, value) = (entry.key.to_string(), entry.value.as_deref().map(str::to_owned));
    Aside { key, value, is_shared: true, stamp: entry.stamp, reason: reason.clone() }
}

#[cfg(test)]
mod tests {
    use super::super::lock::Lock;
    use super::*;

    /// Returns a file whose map has `k=cluster` with the stamp 5, after a restart.
    fn with_aside(reason: &Reason, value: Option<&str>, stamp: u64) -> MapFile {
        let directory = tempfile::tempdir().unwrap();
        let lock = Arc::new(Lock::new(directory.path()).unwrap());
        let (mut file, _) = MapFile::open(&lock, "test").unwrap();
        file.stage(Section::Map, "k".into(), Some(SharedEntry::new("k", Some("cluster".into()), 5)));
        file.set_aside(reason, vec![SharedEntry::new("k", value.map(Arc::from), stamp)]);
        file.prune();
        file.commit().unwrap();
        MapFile::open(&lock, "test").unwrap().0
    }

    #[test]
    fn value_that_lost_to_a_later_one_is_restored_only_by_its_name() {
        for reason in [Reason::WrittenAlone, Reason::OtherCluster { batch: 1 }] {
            let file = with_aside(&reason, Some("mine"), 3);
            assert!(file.list().iter().map(|it| &it.reason).eq([&reason]));
            assert_eq!(file.to_restore(None).1, []);
            assert_eq!(
                file.to_restore(Some(&["k".to_owned()].into())).1,
                [SharedEntry::new("k", Some("mine".into()), 6)]
            );

            assert_eq!(with_aside(&reason, Some("mine"), 9).to_restore(None).1[0].stamp, 9);
            assert_eq!(with_aside(&reason, Some("cluster"), 9).rows().count(), 1);
        }
    }

    #[test]
    fn only_a_later_write_in_another_directory_holds_the_map() {
        let reason = Reason::OtherDirectory { path: "/a".into(), name: "a".into(), cluster_id: "test".into() };
        let rows = [(Some("new"), 9), (None, 9), (Some("old"), 3), (Some("cluster"), 9)];
        assert_eq!(
            rows.map(|(value, stamp)| with_aside(&reason, value, stamp).must_hold()),
            [true, true, false, false]
        );
    }
}
