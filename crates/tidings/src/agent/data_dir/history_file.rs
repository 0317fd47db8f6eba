//! The copy of the history. See [`database`] before changing its format.
//!
//! Nothing waits for this file, and trouble with it only warns.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rusqlite::Connection;
use tidings_services::internal::history::{History, Key, Record};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::lock::Lock;
use super::run::Owner;
use super::{DataError, database};
use crate::agent::writer::lock;

pub(super) const HISTORY: &str = "history.sqlite";
/// Appended to the name of a file that is damaged, or another node's.
const SET_ASIDE: &str = ".old";

/// Each value is JSON.
const TABLES: &str = "
CREATE TABLE owner (name TEXT NOT NULL, cluster_id TEXT NOT NULL) STRICT;
CREATE TABLE entries (key TEXT PRIMARY KEY, value TEXT NOT NULL, checksum INTEGER NOT NULL) STRICT;
";
/// SQLite would keep 2 MB of pages that are used once.
const SMALL_CACHE: &str = "PRAGMA cache_size = -256";

const WRITE_INTERVAL: Duration = Duration::from_secs(3);
/// The pause after a failure doubles up to this, since each attempt then writes the whole file.
const MAX_RETRY_INTERVAL: Duration = Duration::from_mins(5);
/// The history records nothing while it waits for the file.
const READ_TIMEOUT: Duration = Duration::from_secs(15);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

pub(in crate::agent) struct HistoryFile {
    lock: Arc<Lock>,
    owner: Owner,
    /// Whether the members of the last run are still expected.
    expects_members: bool,
    /// Locked during each write.
    state: Mutex<State>,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    /// The file is left alone, because the record lacks what it holds.
    Unread,
    /// The file lacks only the record's changes.
    Current,
    /// The file must be set aside, and written anew.
    Unusable,
    /// The last write failed, so the file must be written anew.
    Failing,
}

impl HistoryFile {
    pub(super) fn new(lock: Arc<Lock>, owner: Owner, expects_members: bool) -> Arc<HistoryFile> {
        Arc::new(HistoryFile { lock, owner, expects_members, state: Mutex::new(State::Unread) })
    }

    /// Sends the stored record to `history`, and then stores its changes.
    pub(in crate::agent) async fn keep_stored(self: Arc<Self>, history: History, stored: oneshot::Sender<Record>) {
        let file = Arc::clone(&self);
        let read = match timeout(READ_TIMEOUT, spawn_blocking(move || file.read())).await {
            Ok(Ok(read)) => read.map_err(describe),
            _ => Err(format!("the disk did not answer within {READ_TIMEOUT:?}")),
        };
        let (mut record, state) = match read {
            Ok(read) => read,
            Err(error) => return warn!(error, "cannot read {HISTORY}; this run keeps its history only in memory"),
        };

        if !self.expects_members {
            record.expect_nobody();
        }
        *lock(&self.state) = state;
        let _ = stored.send(record);

        let (mut pause, mut is_stored) = (WRITE_INTERVAL, false);
        loop {
            sleep(pause).await;
            // Regular jobs would keep the pool's threads from ending.
            if is_stored && !history.record().has_changes() {
                continue;
            }
            let began = Instant::now();
            is_stored = Arc::clone(&self).store(history.clone()).await;
            // A slow disk is needed for the keys.
            pause = if is_stored { began.elapsed() * 4 } else { pause * 2 }.clamp(WRITE_INTERVAL, MAX_RETRY_INTERVAL);
        }
    }

    /// Stores the latest changes, unless the disk is too slow.
    pub(in crate::agent) async fn flush(self: Arc<Self>, history: History) {
        if timeout(FLUSH_TIMEOUT, self.store(history)).await.is_err() {
            warn!("{HISTORY} has not caught up within {FLUSH_TIMEOUT:?}; the agent does not wait for it");
        }
    }

    /// Returns `false` if a write has failed.
    async fn store(self: Arc<Self>, history: History) -> bool {
        let store = move || {
            let mut state = lock(&self.state);
            if *state == State::Unread || !history.record().has_started() {
                return true;
            }

            let result = self.write(*state, &history).map_err(describe);
            match (&result, *state == State::Failing) {
                (Err(error), false) => warn!(error, "cannot write {HISTORY}; the agent keeps trying"),
                (Ok(()), true) => info!("{HISTORY} is written again"),
                _ => {}
            }
            *state = if result.is_ok() { State::Current } else { State::Failing };
            result.is_ok()
        };
        spawn_blocking(store).await.unwrap_or(false)
    }

    fn path(&self) -> PathBuf {
        self.lock.directory.join(HISTORY)
    }

    fn read(&self) -> Result<(Record, State), DataError> {
        let mut record = Record::default();
        let state = match self.read_into(&mut record) {
            Ok(()) => State::Current,
            Err(error @ DataError::Damaged(_)) => {
                warn!(error = describe(error), "{HISTORY} is replaced, and kept as {HISTORY}{SET_ASIDE}");
                State::Unusable
            }
            Err(error) => return Err(error),
        };
        Ok((record, state))
    }

    /// Of a damaged file, this reads the entries that are intact and within reach.
    fn read_into(&self, record: &mut Record) -> Result<(), DataError> {
        let path = self.path();
        if !database::exists(&path)? {
            return Ok(());
        }

        database::set_foreign_journal_aside(&path)?;
        let file = database::connect_to_read(&path)?;
        file.execute_batch(SMALL_CACHE)?;
        let mut verdict = database::verify(&file);
        if !matches!(verdict, Ok(()) | Err(DataError::Damaged(_))) {
            return verdict;
        }

        if Owner::read(&file)? != self.owner {
            return Err(DataError::Damaged("it names another node than the directory's other files".to_owned()));
        }

        let mut select = file.prepare("SELECT key, value, checksum FROM entries ORDER BY key")?;
        let mut rows = select.query([])?;
        while let Some(row) = rows.next()? {
            match <(String, String, i64)>::try_from(row) {
                Ok((key, value, stored)) if stored == checksum(&key, &value) => _ = record.restore(&key, &value),
                _ => verdict = Err(DataError::Damaged("a row has a wrong checksum".to_owned())),
            }
        }
        verdict
    }

    fn write(&self, state: State, history: &History) -> Result<(), DataError> {
        let changes = history.record().take_changes().filter(|_| state == State::Current);
        if changes.as_ref().is_some_and(Vec::is_empty) {
            return Ok(());
        }

        self.lock.hold()?;
        let path = self.path();
        if state == State::Unusable {
            fs::rename(&path, database::with_suffix(&path, SET_ASIDE))?;
        }
        if let Some(keys) = changes
            && database::exists(&path)?
        {
            let mut file = database::connect(&path)?;
            database::make_durable(&file)?;
            let transaction = file.transaction()?;
            copy(history, &keys, &transaction)?;
            return Ok(transaction.commit()?);
        }

        let keys = history.record().keys();
        database::create(&path, |file| {
            file.execute_batch(TABLES)?;
            file.execute("INSERT INTO owner VALUES (?1, ?2)", [&self.owner.name, &self.owner.cluster_id])?;
            copy(history, &keys, file)
        })?;
        Ok(self.lock.sync()?)
    }
}

/// Returns the node that has written the history in `directory`.
pub(super) fn owner(directory: &Path) -> Option<Owner> {
    let path = directory.join(HISTORY);
    database::set_foreign_journal_aside(&path).ok()?;
    Owner::read(&database::connect_to_read(&path).ok()?).ok()
}

/// Renames the history in `directory`, which is another node's.
pub(super) fn set_aside(directory: &Path) -> std::io::Result<()> {
    let path = directory.join(HISTORY);
    if database::exists(&path)? {
        fs::rename(&path, database::with_suffix(&path, SET_ASIDE))?;
        warn!("{HISTORY} is that of another node or cluster, and is kept as {HISTORY}{SET_ASIDE}");
    }
    Ok(())
}

/// Locks the record for one entry at a time. What changes meanwhile is part of the next write.
fn copy(history: &History, keys: &[Key], file: &Connection) -> rusqlite::Result<()> {
    file.execute_batch(SMALL_CACHE)?;
    let mut insert = file.prepare("INSERT OR REPLACE INTO entries VALUES (?1, ?2, ?3)")?;
    let mut delete = file.prepare("DELETE FROM entries WHERE key = ?1")?;
    for key in keys {
        let entry = history.record().entry(key);
        let key = key.to_string();
        match entry {
            Some(value) => insert.execute((&key, &value, checksum(&key, &value)))?,
            None => delete.execute([key])?,
        };
    }
    Ok(())
}

fn checksum(key: &str, value: &str) -> i64 {
    database::checksum(&[Some(key), Some(value)])
}

fn describe(error: DataError) -> String {
    match error {
        DataError::Damaged(what) => format!("it is damaged ({what})"),
        error => error.to_string(),
    }
}
