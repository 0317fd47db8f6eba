//! The file with the node's own keys, and the record of its last run. See [`database`] before changing its format.

use std::collections::BTreeMap;
use std::path::Path;

use rusqlite::Connection;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::keys_aside::AsideChanges;
use super::run::{Owner, Record};
use super::{DataError, database};

pub(super) const KEYS: &str = "keys.sqlite";

/// Older files lack the last two tables, and older versions leave them alone.
pub(super) const TABLES: &str = "
CREATE TABLE IF NOT EXISTS owner (name TEXT NOT NULL, cluster_id TEXT NOT NULL) STRICT;
CREATE TABLE IF NOT EXISTS keys (
    key TEXT PRIMARY KEY,
    value TEXT,
    setting TEXT,
    written_ms INTEGER NOT NULL,
    expires_ms INTEGER,
    checksum INTEGER NOT NULL
) STRICT;
CREATE TABLE IF NOT EXISTS last_run (key TEXT PRIMARY KEY, json TEXT NOT NULL, checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID;
CREATE TABLE IF NOT EXISTS set_aside (key TEXT PRIMARY KEY, json TEXT NOT NULL, checksum INTEGER NOT NULL) STRICT, WITHOUT ROWID;
";
const COLUMNS: &str = "key, value, setting, written_ms, expires_ms, checksum";

/// All that the file holds.
#[derive(Debug)]
pub(super) struct Contents {
    pub(super) owner: Owner,
    pub(super) record: Record,
    pub(super) rows: Vec<Row>,
    pub(super) set_aside: AsideChanges,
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

/// Reads and verifies the file in `directory`, if there is one. Needs neither free space nor a flush of the disk.
pub(super) fn read(directory: &Path) -> Result<Option<Contents>, DataError> {
    let path = directory.join(KEYS);
    if !database::exists(&path)? {
        return Ok(None);
    }

    database::set_foreign_journal_aside(&path)?;
    let file = database::connect_to_read(&path)?;
    database::verify(&file)?;
    let record = read_json(&file, "last_run")?.pop().map(|(_, record)| record).unwrap_or_default();
    Ok(Some(Contents {
        owner: Owner::read(&file)?,
        record,
        rows: rows(&file)?,
        set_aside: read_json(&file, "set_aside")?,
    }))
}

pub(super) fn clear(file: &Connection) -> rusqlite::Result<()> {
    file.execute_batch("DELETE FROM keys; DELETE FROM set_aside")
}

pub(super) fn write_run(file: &Connection, owner: &Owner, record: &Record) -> rusqlite::Result<()> {
    file.execute("DELETE FROM owner", [])?;
    file.execute("INSERT INTO owner VALUES (?1, ?2)", [&owner.name, &owner.cluster_id])?;
    write_json(file, "last_run", "record", record)
}

pub(super) fn write_rows(file: &Connection, changes: &Changes) -> rusqlite::Result<()> {
    let mut insert =
        file.prepare(&format!("INSERT OR REPLACE INTO keys ({COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6)"))?;
    let mut delete = file.prepare("DELETE FROM keys WHERE key = ?1")?;
    for (key, row) in changes {
        match row {
            Some(row) => {
                insert.execute((key, &row.value, &row.setting, row.written_ms, row.expires_ms, row.checksum()))?
            }
            None => delete.execute([key])?,
        };
    }
    Ok(())
}

pub(super) fn write_set_aside(file: &Connection, changes: &AsideChanges) -> rusqlite::Result<()> {
    changes.iter().try_for_each(|(key, writes)| match writes[..] {
        [] => file.execute("DELETE FROM set_aside WHERE key = ?1", [key]).map(drop),
        _ => write_json(file, "set_aside", key, writes),
    })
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

fn write_json(file: &Connection, table: &str, key: &str, value: &impl Serialize) -> rusqlite::Result<()> {
    let json = serde_json::to_string(value).map_err(|error| rusqlite::Error::ToSqlConversionFailure(error.into()))?;
    let checksum = database::checksum(&[Some(key), Some(&json)]);
    file.execute(&format!("INSERT OR REPLACE INTO {table} VALUES (?1, ?2, ?3)"), (key, &json, checksum)).map(drop)
}

fn read_json<T: DeserializeOwned>(file: &Connection, table: &str) -> Result<Vec<(String, T)>, DataError> {
    if !file.table_exists(None, table)? {
        return Ok(Vec::new());
    }

    let mut select = file.prepare(&format!("SELECT key, json, checksum FROM {table}"))?;
    let parse = |read: rusqlite::Result<(String, String, i64)>| {
        let (key, json, checksum) = read?;
        let value =
            serde_json::from_str(&json).ok().filter(|_| checksum == database::checksum(&[Some(&key), Some(&json)]));
        let value =
            value.ok_or_else(|| DataError::Damaged(format!("the row {key:?} of {table} is not as it was written")))?;
        Ok((key, value))
    };
    select.query_map([], |row| row.try_into())?.map(parse).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::keys_aside::OldWrite;
    use super::super::set_aside::Reason;
    use super::*;

    fn row(key: &str, setting: Option<&str>, expires_ms: Option<i64>) -> Row {
        let setting = setting.map(str::to_owned);
        Row { key: key.into(), value: Some("value".into()), setting, written_ms: 1_000, expires_ms }
    }

    #[test]
    fn corrupt_store_byte_is_reported_or_harmless_never_overwritten() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(KEYS);
        let rows = [row("lease", None, Some(9_000)), row("mode", Some("serving"), None)];
        let record = Record { host: Some("10.0.0.2".into()), ..Record::default() };
        let why = Reason::FormerName { name: "two".into() };
        let aside = vec![("old".to_owned(), vec![OldWrite { value: None, written_ms: 1, expires_ms: None, why }])];
        let fill = |file: &Connection| {
            file.execute_batch(TABLES)?;
            write_run(file, &Owner { name: "one".into(), cluster_id: "test".into() }, &record)?;
            write_rows(file, &rows.clone().map(|row| (row.key.clone(), Some(row))).into())?;
            write_set_aside(file, &aside)
        };
        database::create(&path, fill).unwrap();

        let intact = fs::read(&path).unwrap();
        for at in (0..intact.len()).filter(|at| intact[*at] != 0) {
            let mut damaged = intact.clone();
            damaged[at] ^= 3;
            fs::write(&path, &damaged).unwrap();
            match read(directory.path()).map(Option::unwrap) {
                Ok(read) => assert_eq!(
                    (&read.rows[..], &read.record, &read.set_aside),
                    (&rows[..], &record, &aside),
                    "byte {at}"
                ),
                Err(_) => assert!(fs::read(&path).unwrap() == damaged, "byte {at}"),
            }
        }
    }
}
