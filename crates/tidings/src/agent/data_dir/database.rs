//! What the SQLite files of a data directory have in common. Every later version has to open what this one writes.
//!
//! SQLite's file format does not change. The files use a rollback journal and no write-ahead log, so that every
//! acknowledged write is in the one file: SQLite would silently drop the damaged part of a log.
//!
//! A new table needs no new format if older versions can ignore it. To change a table or the checksum, raise [`FORMAT`], convert older files in one transaction, and add a sample to
//! `tests/data-dirs`.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rusqlite::{Connection, MAIN_DB, OpenFlags};
use tracing::warn;
use xxhash_rust::xxh3::Xxh3Default;

use super::{DataError, journal};

/// The version of the directory, stored as SQLite's `user_version`.
pub(super) const FORMAT: i32 = 1;
const APPLICATION_ID: i32 = i32::from_be_bytes(*b"tdgs");

/// Appended to the name of a file for that of its journal.
pub(super) const JOURNAL: &str = "-journal";

/// How long to wait for a lock: for a killed agent to exit, or for a backup to finish.
const LOCK_WAIT: Duration = Duration::from_secs(2);

/// Tells a file from one that has taken its place, and from its own earlier states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fingerprint {
    /// The device and the inode, on systems that have them.
    file: (u64, u64),
    length: u64,
    modified: SystemTime,
}

impl Fingerprint {
    /// Returns `None` if there is no such file.
    pub(super) fn of(path: &Path) -> io::Result<Option<Fingerprint>> {
        let metadata = match fs::metadata(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            found => found?,
        };
        let file = cfg_select! {
            unix => (std::os::unix::fs::MetadataExt::dev(&metadata), std::os::unix::fs::MetadataExt::ino(&metadata)),
            _ => (0, 0),
        };
        Ok(Some(Fingerprint { file, length: metadata.len(), modified: metadata.modified()? }))
    }

    pub(super) fn is_same_file(&self, other: &Fingerprint) -> bool {
        self.file == other.file
    }
}

/// Opens a file for writing.
pub(super) fn connect(path: &Path) -> Result<Connection, DataError> {
    let connection = connect_to_read(path)?;
    if connection.is_readonly(MAIN_DB)? {
        return Err(io::Error::other(format!("{} is read-only", path.display())).into());
    }
    Ok(connection)
}

/// Opens a file even if it is read-only. Otherwise, the first read undoes a commit that a crash has interrupted.
pub(super) fn connect_to_read(path: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    connection.busy_timeout(LOCK_WAIT)?;
    Ok(connection)
}

/// Makes each commit wait for the disk.
pub(super) fn make_durable(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch("PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON")
}

/// Builds the file under another name first. So an empty or incomplete one is always damage, and never a first start
/// that was interrupted.
pub(super) fn create(path: &Path, fill: impl FnOnce(&Connection) -> rusqlite::Result<()>) -> Result<(), DataError> {
    Ok(put_in_place(&build(path, fill)?, path)?)
}

/// The first half of [`create`]. Returns the name of the new file.
pub(super) fn build(path: &Path, fill: impl FnOnce(&Connection) -> rusqlite::Result<()>) -> Result<PathBuf, DataError> {
    let new = with_suffix(path, ".new");
    create_empty(&new)?;

    let write = || -> Result<(), DataError> {
        let connection = connect(&new)?;
        connection
            .execute_batch("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; BEGIN")?;
        write_header(&connection)?;
        fill(&connection)?;
        Ok(connection.execute_batch("COMMIT")?)
    };
    // The other files need what is left of a full disk.
    write().inspect_err(|_| _ = fs::remove_file(&new))?;
    Ok(new)
}

pub(super) fn put_in_place(new: &Path, path: &Path) -> io::Result<()> {
    // SQLite would apply the journal of a file that was moved away to the new one.
    create_empty(&with_suffix(path, JOURNAL))?;
    fs::rename(new, path)
}

/// Appends `label` and an unused number to the name of a file and its journal. Returns the file's new path.
pub(super) fn move_aside(path: &Path, label: &str) -> io::Result<PathBuf> {
    let mut number = 1_u64;
    while exists(&with_suffix(path, &format!("{label}{number}")))? {
        number += 1;
    }

    let new = with_suffix(path, &format!("{label}{number}"));
    fs::rename(path, &new)?;
    let journal = with_suffix(path, JOURNAL);
    if fs::metadata(&journal).is_ok_and(|it| it.len() > 0) {
        fs::rename(journal, with_suffix(&new, JOURNAL))?;
    }
    Ok(new)
}

pub(super) fn write_header(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "application_id", APPLICATION_ID)?;
    connection.pragma_update(None, "user_version", FORMAT)
}

/// Checks the format and the structure.
pub(super) fn verify(connection: &Connection) -> Result<(), DataError> {
    let application: i32 = connection.pragma_query_value(None, "application_id", |row| row.get(0))?;
    let format: i32 = connection.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if application != APPLICATION_ID || format < 1 {
        return Err(DataError::Damaged("it is empty, or was not written by tidings".to_owned()));
    }
    if format > FORMAT {
        return Err(DataError::LaterFormat(format));
    }

    let verdict: String = connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if verdict != "ok" {
        return Err(DataError::Damaged(verdict.replace('\n', " ")));
    }
    Ok(())
}

/// SQLite verifies its structures, but not the content. This is XXH3-64 of a row's columns as text, each preceded by its
/// length in bytes as a little-endian `u64`. NULL has the length `u64::MAX`.
pub(super) fn checksum(columns: &[Option<&str>]) -> i64 {
    let mut hash = Xxh3Default::new();
    for column in columns {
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

pub(super) fn set_foreign_journal_aside(path: &Path) -> io::Result<()> {
    let journal = with_suffix(path, JOURNAL);
    // SQLite deals with files that are missing, too short or unreadable.
    if journal::is_foreign(&journal, path).unwrap_or(false) {
        fs::rename(&journal, with_suffix(&journal, ".old"))?;
        let name = path.file_name().unwrap_or_default().display();
        warn!("{name} was replaced or cut short after a crash; its former journal is kept as {name}-journal.old");
    }
    Ok(())
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

/// A broken link exists too, so that no new file replaces it.
pub(super) fn exists(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// Creates or empties a file. Only its owner can read a new one.
pub(super) fn create_empty(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create(true).truncate(true).open(path).map(drop)
}

/// Makes new names in a directory survive a loss of power. Windows has no such call.
pub(super) fn sync_directory(path: &Path) -> io::Result<()> {
    if cfg!(unix) { fs::File::open(path)?.sync_all() } else { Ok(()) }
}
