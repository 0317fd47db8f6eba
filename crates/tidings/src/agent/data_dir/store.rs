//! The lock of a data directory, and the file with the node's own keys. See [`database`] before changing its format.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rusqlite::{Connection, OpenFlags, TransactionBehavior};

use super::DataError;
use super::database::{self, connect, create_empty, exists, sync_directory};

pub(super) const KEYS: &str = "keys.sqlite";
/// The driver's file of remembered members, which has a version of its own.
pub(super) const MEMBERS: &str = "members";
pub(super) const SERVICES: &str = "services.json";
/// An empty file, which the agent locks. A lock on the keys would keep backups out.
const LOCK: &str = "lock";

const TABLES: &str = "
CREATE TABLE owner (name TEXT NOT NULL, cluster_id TEXT NOT NULL) STRICT;
CREATE TABLE keys (
    key TEXT PRIMARY KEY,
    value TEXT,
    setting TEXT,
    written_ms INTEGER NOT NULL,
    expires_ms INTEGER,
    checksum INTEGER NOT NULL
) STRICT;
";
const COLUMNS: &str = "key, value, setting, written_ms, expires_ms, checksum";

/// The node that a directory belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(super) name: String,
    pub(super) cluster_id: String,
}

/// The last write of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) key: String,
    /// `None` for a deletion.
    pub(super) value: Option<String>,
    /// The value that the settings had for this key at the time.
    pub(super) setting: Option<String>,
    /// The time of the write, in Unix milliseconds.
    pub(super) written_ms: i64,
    /// The end of the key's lifetime, in Unix milliseconds.
    pub(super) expires_ms: Option<i64>,
}

/// For each key, its new row, or `None` to remove its row.
pub(super) type Changes = BTreeMap<String, Option<Row>>;

/// Opening a store needs neither free space nor a flush of the disk. A commit first creates what is missing.
pub(super) struct Store {
    directory: PathBuf,
    /// How many levels of `directory` were missing at the start.
    new_levels: usize,
    owner: Owner,
    /// The owner that the file names, if that is another node.
    other_owner: Option<Owner>,
    keys: Option<Connection>,
    lock: Option<Connection>,
}

impl Store {
    /// Locks the directory, verifies its store, and returns all rows.
    pub(super) fn open(directory: &Path, owner: Owner) -> Result<(Store, Vec<Row>), DataError> {
        // SQLite would read a relative path that begins with `file:` as a URI.
        let directory = std::path::absolute(directory)?;
        let path = directory.join(KEYS);
        let new_levels = directory.ancestors().take_while(|path| !path.exists()).count();
        let lock = match lock(&directory) {
            Ok(lock) => Some(lock),
            Err(DataError::Io(error)) if matches!(error.kind(), StorageFull | QuotaExceeded) => None,
            // Errors of the disk turn a file system read-only. Without a store, the setting is more likely wrong.
            Err(DataError::Io(error)) if error.kind() == ReadOnlyFilesystem && path.exists() => None,
            Err(error) => return Err(error),
        };

        let mut store = Store { directory, new_levels, owner, other_owner: None, keys: None, lock };
        if !exists(&path)? {
            return Ok((store, Vec::new()));
        }

        let keys = if store.lock.is_some() {
            database::set_foreign_journal_aside(&path)?;
            connect(&path)?
        } else {
            Connection::open_with_flags(&path, OpenFlags::SQLITE_OPEN_READ_ONLY)?
        };
        store.other_owner = Some(verify(&keys)?).filter(|found| *found != store.owner);
        Ok((store, rows(&keys)?))
    }

    /// Returns the node that the store belongs to, unless it is this one. The next commit would replace it.
    pub(super) fn other_owner(&self) -> Option<&Owner> {
        self.other_owner.as_ref()
    }

    /// Returns once all changes are on the disk. Writes even if there are none, which shows whether the disk works.
    pub(super) fn commit(&mut self, changes: &Changes) -> Result<(), DataError> {
        let keys = self.take_connection()?;
        let transaction = self.keys.insert(keys).transaction_with_behavior(TransactionBehavior::Immediate)?;

        if changes.is_empty() || self.other_owner.is_some() {
            set_owner(&transaction, &self.owner)?;
        }
        let insert = format!("INSERT INTO keys ({COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6)");
        for (key, row) in changes {
            transaction.execute("DELETE FROM keys WHERE key = ?1", [key])?;
            if let Some(row) = row {
                debug_assert_eq!(row.key, *key);
                let values = (key, &row.value, &row.setting, row.written_ms, row.expires_ms, row.checksum());
                transaction.execute(&insert, values)?;
            }
        }

        transaction.commit()?;
        self.other_owner = None;
        Ok(())
    }

    /// Creates and locks the directory, if that failed at the start, so that other files can be written in it.
    pub(super) fn claim(&mut self) -> Result<(), DataError> {
        self.keys = Some(self.take_connection()?);
        Ok(())
    }

    fn take_connection(&mut self) -> Result<Connection, DataError> {
        self.keys.take().map_or_else(|| self.open_for_writing(), Ok)
    }

    /// Like `claim`, but leaves the keys alone.
    pub(super) fn lock_directory(&mut self) -> Result<(), DataError> {
        if self.lock.is_none() {
            self.lock = Some(lock(&self.directory)?);
        }
        Ok(())
    }

    fn open_for_writing(&mut self) -> Result<Connection, DataError> {
        self.lock_directory()?;
        let path = self.directory.join(KEYS);
        if !exists(&path)? {
            database::create(&path, |keys| {
                keys.execute_batch(TABLES)?;
                set_owner(keys, &self.owner)
            })?;
            self.directory.ancestors().take(1 + self.new_levels).try_for_each(sync_directory)?;
        }

        // Another agent may have come first, if the directory could not be locked at the start.
        let keys = connect(&path)?;
        let found = verify(&keys)?;
        if found != self.owner && Some(&found) != self.other_owner() {
            return Err(DataError::OtherNode(found));
        }
        database::make_durable(&keys)?;
        Ok(keys)
    }
}

impl Owner {
    pub(super) fn read(file: &Connection) -> rusqlite::Result<Owner> {
        let (name, cluster_id) = file.query_row("SELECT name, cluster_id FROM owner", [], |row| row.try_into())?;
        Ok(Owner { name, cluster_id })
    }
}

impl Row {
    /// Reads [`COLUMNS`]: a row and its stored checksum.
    fn read(columns: &rusqlite::Row<'_>) -> rusqlite::Result<(Row, i64)> {
        let (key, value, setting, written_ms, expires_ms, checksum) = columns.try_into()?;
        Ok((Row { key, value, setting, written_ms, expires_ms }, checksum))
    }

    fn checksum(&self) -> i64 {
        let written = self.written_ms.to_string();
        let expires = self.expires_ms.map(|time| time.to_string());
        let (value, setting) = (self.value.as_deref(), self.setting.as_deref());
        database::checksum(&[Some(&self.key), value, setting, Some(&written), expires.as_deref()])
    }
}

/// Reads all rows, and verifies their checksums.
fn rows(keys: &Connection) -> Result<Vec<Row>, DataError> {
    let mut select = keys.prepare(&format!("SELECT {COLUMNS} FROM keys"))?;
    let mut rows = Vec::new();
    for read in select.query_map([], Row::read)? {
        let (row, checksum) = read?;
        if checksum != row.checksum() {
            return Err(DataError::Damaged(format!("the key {:?} has a wrong checksum", row.key)));
        }
        rows.push(row);
    }
    Ok(rows)
}

fn set_owner(keys: &Connection, owner: &Owner) -> rusqlite::Result<()> {
    keys.execute("DELETE FROM owner", [])?;
    keys.execute("INSERT INTO owner VALUES (?1, ?2)", [&owner.name, &owner.cluster_id]).map(drop)
}

/// Locks the directory until the connection or the process ends. SQLite knows how to do that on every system.
fn lock(directory: &Path) -> Result<Connection, DataError> {
    let path = directory.join(LOCK);
    create_directory(directory)?;
    create_empty(&path)?;
    let lock = connect(&path)?;
    lock.execute_batch("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")?;
    Ok(lock)
}

/// Returns whether an agent has locked the directory.
pub(super) fn is_in_use(directory: &Path) -> bool {
    let try_lock = || -> Result<(), DataError> {
        let lock = database::connect_to_read(&std::path::absolute(directory)?.join(LOCK))?;
        lock.busy_timeout(Duration::ZERO)?;
        Ok(lock.execute_batch("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")?)
    };
    matches!(try_lock(), Err(DataError::InUse))
}

/// Returns the owner and the rows of a directory that this agent has not locked.
pub(super) fn read_as_guest(directory: &Path) -> Result<(Owner, Vec<Row>), DataError> {
    let path = std::path::absolute(directory)?.join(KEYS);
    database::set_foreign_journal_aside(&path)?;
    let keys = database::connect_to_read(&path)?;
    Ok((verify(&keys)?, rows(&keys)?))
}

/// Checks the format and the structure, and returns the owner.
fn verify(keys: &Connection) -> Result<Owner, DataError> {
    database::verify(keys)?;
    Ok(Owner::read(keys)?)
}

fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn owner() -> Owner {
        Owner { name: "one".into(), cluster_id: "test".into() }
    }

    fn row(key: &str, setting: Option<&str>, expires_ms: Option<i64>) -> Row {
        let setting = setting.map(str::to_owned);
        Row { key: key.into(), value: Some("value".into()), setting, written_ms: 1_000, expires_ms }
    }

    #[test]
    fn corrupt_store_byte_is_reported_or_harmless_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let (mut store, _) = Store::open(directory.path(), owner()).unwrap();
        let rows = [row("lease", None, Some(9_000)), row("mode", Some("serving"), None)];
        store.commit(&rows.clone().map(|row| (row.key.clone(), Some(row))).into()).unwrap();
        drop(store);
        let path = directory.path().join(KEYS);
        let intact = fs::read(&path).unwrap();
        for at in (0..intact.len()).filter(|at| intact[*at] != 0) {
            let mut damaged = intact.clone();
            damaged[at] ^= 3;
            fs::write(&path, &damaged).unwrap();
            match Store::open(directory.path(), owner()) {
                Ok((_, read)) => assert_eq!(read, rows, "byte {at}"),
                Err(_) => assert!(fs::read(&path).unwrap() == damaged, "byte {at}"),
            }
        }
    }
}
