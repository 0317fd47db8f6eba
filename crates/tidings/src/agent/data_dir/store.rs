//! The files of a data directory. Every later version has to open what this one writes.
//!
//! The keys are in SQLite, whose file format does not change. It uses a rollback journal and no write-ahead log, so
//! that every acknowledged write is in the one file: SQLite would silently drop the damaged part of a log.
//!
//! To change the tables or the checksum, raise [`FORMAT`], convert older stores in one transaction, and add a sample to
//! `tests/data-dirs`.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io;
use std::path::Path;
use std::time::Duration;

use rusqlite::{Connection, MAIN_DB, OpenFlags, OptionalExtension, TransactionBehavior};
use xxhash_rust::xxh3::Xxh3Default;

use super::DataError;

pub(super) const KEYS: &str = "keys.sqlite";
/// The driver's file of remembered members, which has a version of its own.
pub(super) const MEMBERS: &str = "members";
/// An empty file, which the agent locks. A lock on the keys would keep backups out.
const LOCK: &str = "lock";

/// The version of the directory, stored as SQLite's `user_version`.
pub(super) const FORMAT: i32 = 1;
const APPLICATION_ID: i32 = i32::from_be_bytes(*b"tdgs");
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
CREATE INDEX expiring ON keys (expires_ms) WHERE expires_ms IS NOT NULL AND setting IS NULL;
";
const COLUMNS: &str = "key, value, setting, written_ms, expires_ms, checksum";
/// Each write removes a few expired rows: more than it adds, and at a bounded cost. Rows that hide a setting stay.
const REMOVE_EXPIRED: &str = "DELETE FROM keys WHERE rowid IN
    (SELECT rowid FROM keys INDEXED BY expiring WHERE expires_ms <= ?1 AND setting IS NULL LIMIT 4)";

/// How long to wait for a lock: for a killed agent to exit, or for a backup to finish.
const LOCK_WAIT: Duration = Duration::from_secs(2);

/// The node that a directory belongs to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub(super) name: String,
    pub(super) cluster_id: String,
}

/// The last write of a key.
#[derive(Debug, PartialEq, Eq)]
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

pub(super) struct Store {
    keys: Connection,
    _lock: Connection,
}

impl Store {
    /// Locks the directory and verifies its store. Creates either if it does not exist.
    pub(super) fn open(directory: &Path, owner: &Owner) -> Result<Store, DataError> {
        // SQLite would read a relative path that begins with `file:` as a URI.
        let directory = std::path::absolute(directory)?;
        create_directory(&directory)?;
        let lock = lock(&directory.join(LOCK))?;
        let path = directory.join(KEYS);
        match path.symlink_metadata() {
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => create(&directory, owner)?,
            Err(error) => return Err(error.into()),
        }
        let keys = connect(&path)?;
        verify(&keys, owner)?;
        keys.execute_batch("PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON")?;
        Ok(Store { keys, _lock: lock })
    }

    /// Reads all rows, and verifies their checksums.
    pub(super) fn rows(&self) -> Result<Vec<Row>, DataError> {
        let mut select = self.keys.prepare(&format!("SELECT {COLUMNS} FROM keys"))?;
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

    /// Replaces or removes the row of `key`, and returns the previous one once the change is on the disk.
    pub(super) fn replace(&mut self, key: &str, row: Option<&Row>, now_ms: i64) -> Result<Option<Row>, DataError> {
        let transaction = self.keys.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let remove = format!("DELETE FROM keys WHERE key = ?1 RETURNING {COLUMNS}");
        let previous = transaction.query_row(&remove, [key], Row::read).optional()?;
        transaction.execute(REMOVE_EXPIRED, [now_ms])?;
        if let Some(row) = row {
            debug_assert_eq!(row.key, key);
            let values = (key, &row.value, &row.setting, row.written_ms, row.expires_ms, row.checksum());
            transaction.execute(&format!("INSERT INTO keys ({COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6)"), values)?;
        }
        transaction.commit()?;
        Ok(previous.map(|(row, _)| row))
    }
}

impl Row {
    /// Reads [`COLUMNS`]: a row and its stored checksum.
    fn read(columns: &rusqlite::Row<'_>) -> rusqlite::Result<(Row, i64)> {
        let (key, value, setting, written_ms, expires_ms, checksum) = columns.try_into()?;
        Ok((Row { key, value, setting, written_ms, expires_ms }, checksum))
    }

    /// SQLite verifies its structures, but not the content. This is XXH3-64 of the columns as text, each preceded by
    /// its length in bytes as a little-endian `u64`. NULL has the length `u64::MAX`.
    fn checksum(&self) -> i64 {
        let written = self.written_ms.to_string();
        let expires = self.expires_ms.map(|time| time.to_string());
        let mut hash = Xxh3Default::new();
        for column in [Some(&self.key), self.value.as_ref(), self.setting.as_ref(), Some(&written), expires.as_ref()] {
            match column {
                Some(text) => {
                    hash.update(&(text.len() as u64).to_le_bytes());
                    hash.update(text.as_bytes());
                }
                None => hash.update(&u64::MAX.to_le_bytes()),
            }
        }
        hash.digest().cast_signed()
    }
}

/// Locks the file until the connection or the process ends. SQLite knows how to do that on every system.
fn lock(path: &Path) -> Result<Connection, DataError> {
    create_empty(path)?;
    let lock = connect(path)?;
    lock.execute_batch("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")?;
    Ok(lock)
}

fn connect(path: &Path) -> Result<Connection, DataError> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    if connection.is_readonly(MAIN_DB)? {
        return Err(DataError::System(format!("{} is read-only", path.display())));
    }
    connection.busy_timeout(LOCK_WAIT)?;
    Ok(connection)
}

/// Builds the store under another name first. So an empty or incomplete one is always damage, and never a first start
/// that was interrupted.
fn create(directory: &Path, owner: &Owner) -> Result<(), DataError> {
    let new = directory.join(format!("{KEYS}.new"));
    create_empty(&new)?;
    let keys = connect(&new)?;
    keys.execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; BEGIN")?;
    keys.pragma_update(None, "application_id", APPLICATION_ID)?;
    keys.pragma_update(None, "user_version", FORMAT)?;
    keys.execute_batch(TABLES)?;
    keys.execute("INSERT INTO owner VALUES (?1, ?2)", [&owner.name, &owner.cluster_id])?;
    keys.execute_batch("COMMIT")?;
    drop(keys);
    // SQLite would apply the journal of a store that was moved away to the new one.
    create_empty(&directory.join(format!("{KEYS}-journal")))?;
    fs::rename(new, directory.join(KEYS))?;
    Ok(sync_directory(directory)?)
}

fn verify(keys: &Connection, owner: &Owner) -> Result<(), DataError> {
    let application: i32 = keys.pragma_query_value(None, "application_id", |row| row.get(0))?;
    let format: i32 = keys.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if application != APPLICATION_ID || format < 1 {
        return Err(DataError::Damaged("it is empty, or was not written by tidings".to_owned()));
    }
    if format > FORMAT {
        return Err(DataError::LaterFormat(format));
    }
    let verdict: String = keys.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if verdict != "ok" {
        return Err(DataError::Damaged(verdict.replace('\n', " ")));
    }
    let (name, cluster_id) = keys.query_row("SELECT name, cluster_id FROM owner", [], |row| row.try_into())?;
    let found = Owner { name, cluster_id };
    if found == *owner { Ok(()) } else { Err(DataError::OtherNode(found)) }
}

fn create_directory(path: &Path) -> io::Result<()> {
    let missing = path.ancestors().take_while(|path| !path.exists()).count();
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)?;
    path.ancestors().skip(1).take(missing).try_for_each(sync_directory)
}

/// Creates or empties a file. Only its owner can read a new one.
fn create_empty(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path).map(drop)
}

/// Makes new names in a directory survive a loss of power. Windows has no such call.
fn sync_directory(path: &Path) -> io::Result<()> {
    if cfg!(unix) { fs::File::open(path)?.sync_all() } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner() -> Owner {
        Owner { name: "one".into(), cluster_id: "test".into() }
    }

    fn put(store: &mut Store, key: &str, setting: Option<&str>, now: i64, expires_ms: Option<i64>) {
        let setting = setting.map(str::to_owned);
        let row = Row { key: key.into(), value: Some("value".into()), setting, written_ms: now, expires_ms };
        store.replace(key, Some(&row), now).unwrap();
    }

    #[test]
    fn writes_remove_expired_rows_that_hide_no_setting() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), &owner()).unwrap();
        put(&mut store, "expired", None, 0, Some(10));
        put(&mut store, "hiding", Some("configured"), 0, Some(10));
        put(&mut store, "lasting", None, 0, Some(30));
        put(&mut store, "new", None, 20, None);
        let keys: Vec<_> = store.rows().unwrap().into_iter().map(|row| row.key).collect();
        assert_eq!(keys, ["hiding", "lasting", "new"]);
    }

    #[test]
    fn corrupt_store_byte_is_reported_or_harmless_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let mut store = Store::open(directory.path(), &owner()).unwrap();
        put(&mut store, "mode", Some("serving"), 1_000, None);
        put(&mut store, "lease", None, 1_000, Some(9_000));
        let rows = store.rows().unwrap();
        drop(store);
        let path = directory.path().join(KEYS);
        let intact = fs::read(&path).unwrap();
        for at in (0..intact.len()).filter(|at| intact[*at] != 0) {
            let mut damaged = intact.clone();
            damaged[at] ^= 3;
            fs::write(&path, &damaged).unwrap();
            match Store::open(directory.path(), &owner()).and_then(|store| store.rows()) {
                Ok(read) => assert_eq!(read, rows, "byte {at}"),
                Err(_) => assert!(fs::read(&path).unwrap() == damaged, "byte {at}"),
            }
        }
    }
}
