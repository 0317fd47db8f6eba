//! The rows of a [`MapFile`] that are not part of the map: those of former cluster ids, and values that were set aside.
//!
//! They stay in the file until the map has them, or the operator discards them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_http::internal::LostValue;
use tidings_tokio::internal::shown_path;
use tidings_tokio::{SharedEntry, SharedMap};
use tracing::warn;

use super::map_file::{MapFile, SHARED, Section};

/// Returns whether the map has an entry that is at least as late.
fn is_covered(map: &SharedMap, entry: &SharedEntry) -> bool {
    map.entry(&entry.key).is_some_and(|held| held.stamp >= entry.stamp)
}

impl MapFile {
    /// Returns the rows that the operator can restore, last key first.
    fn other_rows(&self) -> impl Iterator<Item = (&Section, &SharedEntry)> {
        let others = self.rows().rev().take_while(|(section, _)| **section != Section::Map);
        others.filter(|(section, _)| !matches!(section, Section::FormerSetAside(_)))
    }

    /// Returns whether the file has no entry of this cluster, but values of a former one.
    pub(super) fn has_only_former_values(&self) -> bool {
        self.rows().all(|(section, _)| !matches!(section, Section::Map | Section::SetAside))
            && self.other_rows().any(|(_, entry)| entry.value.is_some())
    }

    /// Stages the rows that the files in other directories have under other cluster ids. Those files stay as they are,
    /// since another agent may use them.
    pub(super) fn import(&mut self, directories: &[PathBuf], cluster_id: &str) {
        for directory in directories {
            let other = match MapFile::read_as_guest(directory, cluster_id) {
                Ok((other, None)) => other,
                Ok((other, Some(damage))) => {
                    warn!("{} is damaged ({damage}); only its intact keys can be carried over", shown(directory));
                    other
                }
                Err(error) => {
                    warn!(
                        "{} may have shared keys of a former cluster_id, but cannot be read: {error}",
                        shown(directory)
                    );
                    continue;
                }
            };
            for (section, entry) in other.rows().filter(|(section, _)| matches!(section, Section::Former(_))) {
                if self.row(section, &entry.key).is_none_or(|known| known.stamp < entry.stamp) {
                    self.stage(section.clone(), Arc::clone(&entry.key), Some(entry.clone()));
                }
            }
        }
    }

    /// Returns the values that the map lacks, or all of them before the node has a map.
    pub(super) fn lost_values(&self, map: Option<&SharedMap>) -> Vec<LostValue> {
        let lost = self.other_rows().filter(|(_, entry)| map.is_none_or(|map| !is_covered(map, entry)));
        let values = lost.filter_map(|(section, entry)| {
            let former_cluster_id = if let Section::Former(id) = section { Some(id.to_string()) } else { None };
            let (key, value) = (entry.key.to_string(), entry.value.as_deref()?.to_owned());
            Some(LostValue { key, value, stamp: entry.stamp, former_cluster_id })
        });
        let mut values: Vec<_> = values.collect();
        values.reverse();
        values
    }

    /// Returns the entries to merge for these keys, or for all. A deletion is among them only if the map lacks its key: it
    /// is to keep another host's older copy out, and must remove no value of this cluster.
    pub(super) fn to_restore(&self, map: &SharedMap, keys: Option<&BTreeSet<String>>) -> Vec<SharedEntry> {
        let is_wanted = |entry: &&SharedEntry| match keys {
            Some(keys) => entry.value.is_some() && keys.contains(&*entry.key),
            None => entry.value.is_some() || map.entry(&entry.key).is_none(),
        };
        self.other_rows().map(|(_, entry)| entry).filter(is_wanted).cloned().collect()
    }

    /// Stages the removal of all rows that are not the map's.
    pub(super) fn discard_lost(&mut self) {
        self.remove_others(|_, _, _| true);
    }

    /// Stages the removal of the rows that the map's own rows replace. Those of a former id go only once they were carried
    /// over. If the keys merely have later values here, the host may yet return to that cluster.
    pub(super) fn prune_lost(&mut self) {
        let is_replaced = |file: &MapFile, entry: &SharedEntry| {
            file.row(&Section::Map, &entry.key).is_some_and(|it| it.stamp >= entry.stamp)
        };

        let (mut related, mut lacking) = (BTreeSet::new(), BTreeSet::new());
        for (section, entry) in self.other_rows().filter(|(_, entry)| entry.value.is_some()) {
            if self.row(&Section::Map, &entry.key) == Some(entry) {
                related.insert(section.clone());
            } else if !is_replaced(self, entry) {
                lacking.insert(section.clone());
            }
        }
        self.remove_others(|file, section, entry| match section {
            Section::SetAside => is_replaced(file, entry),
            _ => related.contains(section) && !lacking.contains(section),
        });
    }

    fn remove_others(&mut self, is_unwanted: impl Fn(&MapFile, &Section, &SharedEntry) -> bool) {
        let unwanted = self.other_rows().filter(|(section, entry)| is_unwanted(self, section, entry));
        for (section, key) in Vec::from_iter(unwanted.map(|(section, entry)| (section.clone(), Arc::clone(&entry.key))))
        {
            self.stage(section, key, None);
        }
    }
}

fn shown(directory: &std::path::Path) -> String {
    shown_path(&directory.join(SHARED)).to_string()
}
