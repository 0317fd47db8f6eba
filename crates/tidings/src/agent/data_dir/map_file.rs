//! The file with the shared keys. See [`database`] before changing its format.
//!
//! It is a file of its own, so that its trouble leaves the node's own keys alone. Each row names its cluster: a host
//! that moves to another brings no keys along unasked, and loses none.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rusqlite::{Connection, TransactionBehavior};
use tidings_tokio::SharedEntry;

use super::{DataError, database};

pub(super) const SHARED: &str = "shared.sqlite";
/// Appended to the name of a damaged file's copy.
pub(super) const DAMAGED: &str = ".damaged";
/// Appended, with a number, to the name of an unreadable file that the operator has given up.
const UNREADABLE: &str = ".unreadable-";

const TABLES: &str = "
CREATE TABLE entries (
    cluster_id TEXT NOT NULL,
    key TEXT NOT NULL,
    value TEXT,
    stamp INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    PRIMARY KEY (cluster_id, key)
) STRICT;
";

/// Appended to the cluster id in the rows of values that were set aside. So they leave the map in the same transaction,
/// and versions that do not know them take them for another cluster's.
const SET_ASIDE: &str = "\0set aside";

/// What a row belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Section {
    Map,
    /// The map has left the value out, since it may have been deleted.
    SetAside,
    /// The map of the cluster with this id.
    Former(Arc<str>),
    /// That cluster's values that were set aside.
    FormerSetAside(Arc<str>),
}

type RowKey = (Section, Arc<str>);

pub(super) struct MapFile {
    path: PathBuf,
    cluster_id: String,
    /// What the file holds after the next commit.
    rows: BTreeMap<RowKey, SharedEntry>,
    /// The rows that the next commit writes or removes, each with what the file holds now.
    staged: BTreeMap<RowKey, Option<SharedEntry>>,
    /// Whether the next commit has to replace the file.
    is_damaged: bool,
    /// Dropped after an error, so that the next commit notices a file that was moved away.
    connection: Option<Connection>,
}

impl MapFile {
    /// Reads the file, if there is one. Needs neither free space nor a flush of the disk.
    ///
    /// Of a damaged file, it keeps the intact rows, and also returns what is wrong.
    pub(super) fn read(directory: &Path, cluster_id: &str) -> Result<(MapFile, Option<String>), DataError> {
        database::set_foreign_journal_aside(&std::path::absolute(directory)?.join(SHARED))?;
        MapFile::read_as_guest(directory, cluster_id)
    }

    /// The same for a directory that this agent has not locked.
    pub(super) fn read_as_guest(directory: &Path, cluster_id: &str) -> Result<(MapFile, Option<String>), DataError> {
        let path = std::path::absolute(directory)?.join(SHARED);
        let cluster_id = cluster_id.to_owned();
        let mut file = MapFile {
            path,
            cluster_id,
            rows: BTreeMap::new(),
            staged: BTreeMap::new(),
            is_damaged: false,
            connection: None,
        };
        if !database::exists(&file.path)? {
            return Ok((file, None));
        }

        let connection = database::connect_to_read(&file.path)?;
        let verdict = match database::verify(&connection) {
            Ok(()) => file.read_rows(&connection),
            // The rows that are still within reach have checksums of their own.
            damage @ Err(DataError::Damaged(_)) => file.read_rows(&connection).or(Ok(())).and(damage),
            Err(error) => Err(error),
        };

        match verdict {
            Ok(()) => Ok((file, None)),
            Err(DataError::Damaged(what)) => Ok((MapFile { is_damaged: true, ..file }, Some(what))),
            Err(error) => Err(error),
        }
    }

    fn read_rows(&mut self, connection: &Connection) -> Result<(), DataError> {
        let mut select = connection.prepare("SELECT cluster_id, key, value, stamp, checksum FROM entries")?;
        let mut rows = select.query([])?;

        let mut verdict = Ok(());
        while let Some(row) = rows.next()? {
            match intact(row) {
                Some((label, entry)) => _ = self.rows.insert((self.section(&label), Arc::clone(&entry.key)), entry),
                None => verdict = Err(DataError::Damaged("a row has a wrong checksum".to_owned())),
            }
        }
        verdict
    }

    /// Parses the column `cluster_id`.
    fn section(&self, label: &str) -> Section {
        match label.strip_suffix(SET_ASIDE) {
            _ if label == self.cluster_id => Section::Map,
            Some(id) if id == self.cluster_id => Section::SetAside,
            Some(id) => Section::FormerSetAside(id.into()),
            None => Section::Former(label.into()),
        }
    }

    /// Returns the column `cluster_id`.
    fn label(&self, section: &Section) -> String {
        match section {
            Section::Map => self.cluster_id.clone(),
            Section::SetAside => format!("{}{SET_ASIDE}", self.cluster_id),
            Section::Former(id) => id.to_string(),
            Section::FormerSetAside(id) => format!("{id}{SET_ASIDE}"),
        }
    }

    /// Moves a file that cannot be read out of the way, together with its journal.
    pub(super) fn move_away(directory: &Path) -> io::Result<()> {
        let path = directory.join(SHARED);
        let mut number = 1_u64;
        while database::exists(&database::with_suffix(&path, &format!("{UNREADABLE}{number}")))? {
            number += 1;
        }

        for part in ["", "-journal"] {
            let from = database::with_suffix(&path, part);
            if database::exists(&from)? {
                fs::rename(from, database::with_suffix(&path, &format!("{UNREADABLE}{number}{part}")))?;
            }
        }
        Ok(())
    }

    /// Returns the map's entries.
    pub(super) fn entries(&self) -> Vec<SharedEntry> {
        self.rows().take_while(|(section, _)| **section == Section::Map).map(|(_, entry)| entry.clone()).collect()
    }

    pub(super) fn rows(&self) -> impl DoubleEndedIterator<Item = (&Section, &SharedEntry)> {
        self.rows.iter().map(|((section, _), entry)| (section, entry))
    }

    pub(super) fn row(&self, section: &Section, key: &Arc<str>) -> Option<&SharedEntry> {
        self.rows.get(&(section.clone(), Arc::clone(key)))
    }

    /// Plans to store a key's entry, or to remove its row.
    pub(super) fn stage(&mut self, section: Section, key: Arc<str>, entry: Option<SharedEntry>) {
        let key = (section, key);
        let former = match &entry {
            Some(entry) => self.rows.insert(key.clone(), entry.clone()),
            None => self.rows.remove(&key),
        };
        let stored = self.staged.remove(&key).unwrap_or(former);
        if stored != entry {
            self.staged.insert(key, stored);
        }
    }

    /// Returns whether the file is intact, and nothing is staged.
    pub(super) fn is_current(&self) -> bool {
        !self.is_damaged && self.staged.is_empty()
    }

    pub(super) fn is_connected(&self) -> bool {
        self.connection.is_some()
    }

    /// Returns once the disk holds the staged changes. Writes even if there are none, which shows whether the disk works.
    /// The directory must be locked.
    pub(super) fn commit(&mut self) -> Result<(), DataError> {
        self.write().inspect_err(|error| self.is_damaged |= matches!(error, DataError::Damaged(_)))?;
        self.staged.clear();
        Ok(())
    }

    /// Creates a file with all rows.
    pub(super) fn copy_to(&self, path: &Path) -> Result<(), DataError> {
        database::create(path, |connection| {
            connection.execute_batch(TABLES)?;
            self.insert(connection, self.rows())
        })
    }

    fn write(&mut self) -> Result<(), DataError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.open_for_writing()?,
        };
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        database::write_header(&transaction)?;

        for (section, key) in self.staged.keys().filter(|key| !self.rows.contains_key(key)) {
            transaction
                .execute("DELETE FROM entries WHERE cluster_id = ?1 AND key = ?2", (self.label(section), key))?;
        }
        self.insert(&transaction, self.staged.keys().filter_map(|key| Some((&key.0, self.rows.get(key)?))))?;

        transaction.commit()?;
        self.connection = Some(connection);
        Ok(())
    }

    fn open_for_writing(&mut self) -> Result<Connection, DataError> {
        let exists = database::exists(&self.path)?;
        if exists && self.is_damaged {
            // A copy, so that the intact rows are in place until the new file has them.
            fs::copy(&self.path, database::with_suffix(&self.path, DAMAGED))?;
        }
        if !exists || self.is_damaged {
            self.copy_to(&self.path)?;
            self.is_damaged = false;
            self.staged.clear();
        }
        self.path.parent().map_or(Ok(()), database::sync_directory)?;

        let connection = database::connect(&self.path)?;
        database::make_durable(&connection)?;
        Ok(connection)
    }

    fn insert<'a>(
        &self,
        into: &Connection,
        rows: impl Iterator<Item = (&'a Section, &'a SharedEntry)>,
    ) -> rusqlite::Result<()> {
        let mut insert = into.prepare("INSERT OR REPLACE INTO entries VALUES (?1, ?2, ?3, ?4, ?5)")?;
        for (section, entry) in rows {
            let label = self.label(section);
            insert.execute((&label, &entry.key, &entry.value, entry.stamp.cast_signed(), checksum(&label, entry)))?;
        }
        Ok(())
    }
}

/// Returns a row's cluster and entry, unless it is damaged.
fn intact(row: &rusqlite::Row<'_>) -> Option<(String, SharedEntry)> {
    let (cluster_id, key, value, stamp, stored_checksum): (String, Arc<str>, _, i64, i64) = row.try_into().ok()?;
    let entry = SharedEntry::new(key, value, stamp.cast_unsigned());
    (checksum(&cluster_id, &entry) == stored_checksum).then_some((cluster_id, entry))
}

fn checksum(cluster_id: &str, entry: &SharedEntry) -> i64 {
    let stamp = entry.stamp.to_string();
    database::checksum(&[Some(cluster_id), Some(&entry.key), entry.value.as_deref(), Some(&stamp)])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, value: Option<&str>, stamp: u64) -> SharedEntry {
        SharedEntry::new(key, value.map(Arc::from), stamp)
    }

    fn read(directory: &Path) -> (MapFile, Option<String>) {
        MapFile::read(directory, "test").unwrap()
    }

    fn commit(file: &mut MapFile, entries: &[SharedEntry]) {
        entries.iter().for_each(|entry| file.stage(Section::Map, Arc::clone(&entry.key), Some(entry.clone())));
        file.commit().unwrap();
    }

    #[test]
    fn commit_removes_the_deletions_that_the_map_has_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let (mut file, _) = read(directory.path());
        commit(&mut file, &[entry("a", None, 1), entry("b", Some("x"), 2)]);

        let later = vec![entry("b", None, 3), entry("c", Some(""), 4)];
        file.stage(Section::Map, "a".into(), None);
        commit(&mut file, &later);
        assert_eq!(read(directory.path()).0.entries(), later);
    }

    #[test]
    fn corrupt_byte_never_yields_a_wrong_entry_and_no_loss_goes_unreported() {
        let directory = tempfile::tempdir().unwrap();
        let entries = vec![entry("gone", None, 7), entry("mode", Some("serving"), 9)];
        commit(&mut read(directory.path()).0, &entries);

        let path = directory.path().join(SHARED);
        let intact = fs::read(&path).unwrap();
        for at in (0..intact.len()).filter(|at| intact[*at] != 0) {
            let mut damaged = intact.clone();
            damaged[at] ^= 3;
            fs::write(&path, &damaged).unwrap();

            let Ok((file, damage)) = MapFile::read(directory.path(), "test") else { continue };
            assert!(file.entries().iter().all(|entry| entries.contains(entry)), "byte {at}");
            assert!(damage.is_some() || file.entries() == entries, "byte {at}");
        }
    }
}
