//! The file with the shared keys. See [`database`] before changing its format.
//!
//! It is a file of its own, so that its trouble leaves the node's own keys alone. Each row names its cluster: a host
//! that moves to another brings no keys along unasked, and loses none.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rusqlite::Connection;
use tidings_tokio::SharedEntry;

use super::lock::Lock;
use super::set_aside::Reason;
use super::writer::{Extent, FileWriter};
use super::{DataError, database};

pub(super) const SHARED: &str = "shared.sqlite";

const TABLES: &str = "
CREATE TABLE IF NOT EXISTS entries (
    cluster_id TEXT NOT NULL,
    key TEXT NOT NULL,
    value TEXT,
    stamp INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, key)
) STRICT;
";

/// Ends the column `cluster_id` in the rows that were set aside. So they leave the map in the same transaction. Before it is the
/// cluster id if the value may be deleted, and else NUL and the reason as JSON. A version leaves alone what it does not know.
const SET_ASIDE: &str = "\0set aside";

/// The key of the row which says that the agent has not met a participant yet. Files without it are of agents that have.
const ALONE: &str = "alone";

/// What a row belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Section {
    Map,
    /// The row means something only under another cluster id, or to another version. This is its column `cluster_id`.
    Dormant(Arc<str>),
    Aside(Arc<Reason>),
}

pub(super) type Rows = BTreeMap<(Section, Arc<str>), SharedEntry>;

pub(super) struct MapFile {
    cluster_id: String,
    /// What the file holds after the next commit.
    rows: Rows,
    /// The rows that the next commit writes or removes, each with what the file holds now.
    staged: BTreeMap<(Section, Arc<str>), Option<SharedEntry>>,
    /// Counts the changes of `rows`.
    revision: u64,
    writer: FileWriter,
}

impl MapFile {
    /// Reads the directory's file, if there is one. Of a damaged file, it keeps the intact rows, and also returns what is wrong.
    pub(super) fn open(lock: &Arc<Lock>, cluster_id: &str) -> Result<(MapFile, Option<String>), DataError> {
        let (rows, damage) = read(&lock.directory.join(SHARED), cluster_id)?;
        let mut writer = FileWriter::new(lock, SHARED, TABLES)?;
        if damage.is_some() {
            writer.set_damaged();
        }
        Ok((MapFile { cluster_id: cluster_id.to_owned(), rows, staged: BTreeMap::new(), revision: 0, writer }, damage))
    }

    pub(super) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns the map's entries.
    pub(super) fn entries(&self) -> Vec<SharedEntry> {
        entries(&self.rows)
    }

    pub(super) fn rows(&self) -> impl DoubleEndedIterator<Item = (&Section, &SharedEntry)> {
        self.rows.iter().map(|((section, _), entry)| (section, entry))
    }

    pub(super) fn row(&self, section: &Section, key: &Arc<str>) -> Option<&SharedEntry> {
        self.rows.get(&(section.clone(), Arc::clone(key)))
    }

    /// Returns whether the map's entries were written before the agent had met any participant.
    pub(super) fn is_written_alone(&self) -> bool {
        self.row(&self.section_of_mark(), &ALONE.into()).is_some()
    }

    /// Stages that mark, or its removal. An empty map needs none.
    pub(super) fn set_written_alone(&mut self, is_alone: bool) {
        let has_entries = self.rows().next().is_some_and(|(section, _)| *section == Section::Map);
        let mark = (is_alone && has_entries).then(|| SharedEntry::new(ALONE, None, 0));
        self.stage(self.section_of_mark(), ALONE.into(), mark);
    }

    fn section_of_mark(&self) -> Section {
        Section::Dormant(format!("{}\0{ALONE}{SET_ASIDE}", self.cluster_id).into())
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// Plans to store a key's entry, or to remove its row.
    pub(super) fn stage(&mut self, section: Section, key: Arc<str>, entry: Option<SharedEntry>) {
        let key = (section, key);
        let former = match &entry {
            Some(entry) => self.rows.insert(key.clone(), entry.clone()),
            None => self.rows.remove(&key),
        };
        self.revision += u64::from(former != entry);
        let stored = self.staged.remove(&key).unwrap_or(former);
        if stored != entry {
            self.staged.insert(key, stored);
        }
    }

    /// Returns whether the disk has all rows.
    pub(super) fn is_current(&self) -> bool {
        self.staged.is_empty() && self.writer.is_current()
    }

    /// Returns once the disk holds all rows.
    pub(super) fn commit(&mut self) -> Result<(), DataError> {
        let MapFile { cluster_id, rows, staged, writer, .. } = self;
        writer.commit(|file, extent| {
            let mut insert = file.prepare("INSERT OR REPLACE INTO entries VALUES (?1, ?2, ?3, ?4, ?5)")?;
            let mut delete = file.prepare("DELETE FROM entries WHERE cluster_id = ?1 AND key = ?2")?;
            let keys: Vec<_> = match extent {
                Extent::Changes => staged.keys().collect(),
                Extent::Everything => file.execute("DELETE FROM entries", []).map(|_| rows.keys().collect())?,
            };
            for row @ (section, key) in keys {
                let label = section.label(cluster_id);
                match rows.get(row) {
                    Some(it) => {
                        insert.execute((&label, key, &it.value, it.stamp.cast_signed(), checksum(&label, it)))?
                    }
                    None => delete.execute((&label, key))?,
                };
            }
            Ok(())
        })?;
        staged.clear();
        Ok(())
    }

    /// Returns the files that somebody has put in this one's place, at their new paths.
    pub(super) fn take_displaced(&mut self) -> Vec<PathBuf> {
        self.writer.take_displaced()
    }
}

impl Section {
    /// Parses the column `cluster_id`.
    fn of(label: &str, cluster_id: &str) -> Section {
        let reason = match label.strip_suffix(SET_ASIDE) {
            _ if label == cluster_id => return Section::Map,
            None => Some(Reason::FormerId { cluster_id: label.to_owned() }),
            Some(id) if id == cluster_id => Some(Reason::MayBeDeleted),
            Some(other) => other.strip_prefix('\0').and_then(|json| serde_json::from_str(json).ok()),
        };
        reason.map_or_else(|| Section::Dormant(label.into()), |reason| Section::Aside(reason.into()))
    }

    /// Returns the column `cluster_id`.
    pub(super) fn label(&self, cluster_id: &str) -> String {
        match self {
            Section::Map => cluster_id.to_owned(),
            Section::Dormant(label) => label.to_string(),
            Section::Aside(reason) => match &**reason {
                Reason::FormerId { cluster_id } => cluster_id.clone(),
                Reason::MayBeDeleted => format!("{cluster_id}{SET_ASIDE}"),
                reason => format!("\0{}{SET_ASIDE}", serde_json::to_string(reason).unwrap_or_default()),
            },
        }
    }
}

/// Reads a file of shared keys, if there is one, as a member of the cluster `cluster_id`. Needs neither free space nor a flush
/// of the disk. Of a damaged file, it returns the intact rows, and what is wrong.
pub(super) fn read(path: &Path, cluster_id: &str) -> Result<(Rows, Option<String>), DataError> {
    let mut rows = Rows::new();
    if !database::exists(path)? {
        return Ok((rows, None));
    }

    database::set_foreign_journal_aside(path)?;
    let file = database::connect_to_read(path)?;
    let verdict = match database::verify(&file) {
        Ok(()) => read_rows(&file, cluster_id, &mut rows),
        // The rows that are still within reach have checksums of their own.
        damage @ Err(DataError::Damaged(_)) => read_rows(&file, cluster_id, &mut rows).or(Ok(())).and(damage),
        Err(error) => Err(error),
    };

    match verdict {
        Ok(()) => Ok((rows, None)),
        Err(DataError::Damaged(what)) => Ok((rows, Some(what))),
        Err(error) => Err(error),
    }
}

/// Returns the map's entries among `rows`.
pub(super) fn entries(rows: &Rows) -> Vec<SharedEntry> {
    rows.iter().take_while(|((section, _), _)| *section == Section::Map).map(|(_, entry)| entry.clone()).collect()
}

fn read_rows(file: &Connection, cluster_id: &str, into: &mut Rows) -> Result<(), DataError> {
    let mut select = file.prepare("SELECT cluster_id, key, value, stamp, checksum FROM entries")?;
    let mut rows = select.query([])?;

    let mut verdict = Ok(());
    while let Some(row) = rows.next()? {
        match intact(row) {
            Some((label, entry)) => _ = into.insert((Section::of(&label, cluster_id), Arc::clone(&entry.key)), entry),
            None => verdict = Err(DataError::Damaged("a row has a wrong checksum".to_owned())),
        }
    }
    verdict
}

/// Returns a row's cluster and entry, unless it is damaged.
fn intact(row: &rusqlite::Row<'_>) -> Option<(String, SharedEntry)> {
    let (cluster_id, key, value, stamp, stored_checksum): (String, Arc<str>, _, i64, i64) = row.try_into().ok()?;
    let entry = SharedEntry::new(key, value, stamp.cast_unsigned());
    (checksum(&cluster_id, &entry) == stored_checksum).then_some((cluster_id, entry))
}

pub(super) fn checksum(cluster_id: &str, entry: &SharedEntry) -> i64 {
    let stamp = entry.stamp.to_string();
    database::checksum(&[Some(cluster_id), Some(&entry.key), entry.value.as_deref(), Some(&stamp)])
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn entry(key: &str, value: Option<&str>, stamp: u64) -> SharedEntry {
        SharedEntry::new(key, value.map(Arc::from), stamp)
    }

    fn open(directory: &Path) -> Result<(MapFile, Option<String>), DataError> {
        MapFile::open(&Arc::new(Lock::new(directory)?), "test")
    }

    fn commit(file: &mut MapFile, entries: &[SharedEntry]) {
        entries.iter().for_each(|entry| file.stage(Section::Map, Arc::clone(&entry.key), Some(entry.clone())));
        file.commit().unwrap();
    }

    #[test]
    fn commit_removes_the_deletions_that_the_map_has_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let (mut file, _) = open(directory.path()).unwrap();
        commit(&mut file, &[entry("a", None, 1), entry("b", Some("x"), 2)]);

        let later = vec![entry("b", None, 3), entry("c", Some(""), 4)];
        file.stage(Section::Map, "a".into(), None);
        commit(&mut file, &later);
        assert_eq!(open(directory.path()).unwrap().0.entries(), later);
    }

    #[test]
    fn corrupt_byte_never_yields_a_wrong_entry_and_no_loss_goes_unreported() {
        let directory = tempfile::tempdir().unwrap();
        let entries = vec![entry("gone", None, 7), entry("mode", Some("serving"), 9)];
        commit(&mut open(directory.path()).unwrap().0, &entries);

        let path = directory.path().join(SHARED);
        let intact = fs::read(&path).unwrap();
        for at in (0..intact.len()).filter(|at| intact[*at] != 0) {
            let mut damaged = intact.clone();
            damaged[at] ^= 3;
            fs::write(&path, &damaged).unwrap();

            let Ok((file, damage)) = open(directory.path()) else { continue };
            assert!(file.entries().iter().all(|entry| entries.contains(entry)), "byte {at}");
            assert!(damage.is_some() || file.entries() == entries, "byte {at}");
        }
    }
}
