//! Writes a database whose contents the agent holds in memory: its own keys, or the shared ones.
//!
//! Memory is the truth. A commit that has failed may be on the disk all the same, and somebody may delete or replace the
//! file. So after an error, or if the file is not as the last commit left it, the next commit stores everything. A file that
//! somebody else has put there is moved aside, and never overwritten.
//!
//! Each database has a thread, so a disk that hangs stops nothing else. Requests that arrive during a commit share the next.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};
use std::{fs, io, iter, mem, thread};

use rusqlite::{Connection, TransactionBehavior};
use tracing::warn;

use super::DataError;
use super::database::{self, Fingerprint};
use super::lock::Lock;

/// How often a store looks at its file, and tries again after a failure.
pub(super) const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause that a slow disk gets.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(10);
/// After a commit for this many requests, the next waits for their callers, but no longer than that commit took.
const MIN_CROWD: usize = 4;
const MAX_GATHERING: Duration = Duration::from_millis(50);
/// Appended to the name of a damaged file's copy.
pub(super) const DAMAGED: &str = ".damaged";
/// Appended, with a number, to the name of a file that somebody else has put there.
const REPLACED: &str = ".replaced-";

/// What a commit has to store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    /// What has changed since the last commit.
    Changes,
    /// All contents. The tables may still have rows.
    Everything,
}

/// One database. Creating this value needs neither free space nor a flush of the disk.
pub(super) struct FileWriter {
    lock: Arc<Lock>,
    path: PathBuf,
    /// Creates the tables that the file lacks.
    tables: &'static str,
    state: State,
    /// The file as it was read, or as the last commit left it.
    known: Option<Fingerprint>,
    /// With SQLite's count of the changes that others have made.
    connection: Option<(Connection, i64)>,
    displaced: Vec<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Current,
    /// The file may differ from memory in any row.
    Doubtful,
    Damaged,
    /// Somebody else has written it.
    Foreign,
}

impl FileWriter {
    /// Call this right after the file has been read, if there is one.
    pub(super) fn new(lock: &Arc<Lock>, name: &str, tables: &'static str) -> io::Result<FileWriter> {
        let path = lock.directory.join(name);
        let known = Fingerprint::of(&path)?;
        let lock = Arc::clone(lock);
        Ok(FileWriter { lock, path, tables, state: State::Current, known, connection: None, displaced: Vec::new() })
    }

    /// Makes the next commit store everything.
    pub(super) fn doubt(&mut self) {
        self.state = self.state.max(State::Doubtful);
    }

    /// Makes the next commit keep a copy of the file, and create a new one.
    pub(super) fn set_damaged(&mut self) {
        self.state = self.state.max(State::Damaged);
    }

    /// Returns whether the file holds what the last commit has stored. Looks at the disk.
    pub(super) fn is_current(&self) -> bool {
        self.state == State::Current && Fingerprint::of(&self.path).is_ok_and(|found| found == self.known)
    }

    /// Returns the new paths of the files that commits have moved aside.
    pub(super) fn take_displaced(&mut self) -> Vec<PathBuf> {
        mem::take(&mut self.displaced)
    }

    /// Returns once the disk has what `write` writes. Writes even without changes, which shows whether the disk works.
    pub(super) fn commit(
        &mut self,
        write: impl Fn(&Connection, Extent) -> rusqlite::Result<()>,
    ) -> Result<(), DataError> {
        let mut result = self.try_commit(&write);
        // These need no repair of the disk, so no caller is refused for them.
        if result.is_err() && (self.state >= State::Damaged || !self.path.exists()) {
            result = self.try_commit(&write);
        }
        result
    }

    fn try_commit(&mut self, write: &dyn Fn(&Connection, Extent) -> rusqlite::Result<()>) -> Result<(), DataError> {
        let before = mem::replace(&mut self.state, State::Current);
        let result = self.write(before, write);
        if let Err(error) = &result {
            self.connection = None;
            self.state = self.state.max(before).max(State::Doubtful);
            if matches!(error, DataError::Damaged(_)) {
                self.set_damaged();
            }
        }
        result
    }

    fn write(
        &mut self,
        state: State,
        write: &dyn Fn(&Connection, Extent) -> rusqlite::Result<()>,
    ) -> Result<(), DataError> {
        self.lock.hold()?;
        let found = Fingerprint::of(&self.path)?;
        match found {
            Some(_) if found != self.known => self.create(State::Foreign, write),
            Some(_) if state >= State::Damaged => self.create(state, write),
            None => self.create(State::Doubtful, write),
            Some(before) => {
                let result =
                    self.update(if state == State::Current { Extent::Changes } else { Extent::Everything }, write);
                // Even a commit that has failed may have changed the file.
                self.known = Fingerprint::of(&self.path)?;
                if self.known.is_none_or(|after| !after.is_same_file(&before)) || self.has_other_writer() {
                    self.state = State::Foreign;
                    return Err(io::Error::other("another process has replaced the file").into());
                }
                result
            }
        }
    }

    fn update(
        &mut self,
        extent: Extent,
        write: &dyn Fn(&Connection, Extent) -> rusqlite::Result<()>,
    ) -> Result<(), DataError> {
        let is_new = self.connection.is_none();
        let (mut connection, version) = match self.connection.take() {
            Some(open) => open,
            None => {
                let connection = database::connect(&self.path)?;
                database::make_durable(&connection)?;
                let version = data_version(&connection)?;
                // The flush of the file's name may have failed when it was created.
                self.lock.sync()?;
                (connection, version)
            }
        };

        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        database::write_header(&transaction)?;
        if is_new {
            transaction.execute_batch(self.tables)?;
        }
        write(&transaction, extent)?;
        transaction.commit()?;
        self.connection = Some((connection, version));
        Ok(())
    }

    /// Notices a copy over the file during the last commit, which the fingerprint would take for that commit's work.
    fn has_other_writer(&self) -> bool {
        self.connection
            .as_ref()
            .is_some_and(|(connection, known)| data_version(connection).is_ok_and(|it| it != *known))
    }

    /// The file that is there stays in place until the new one is complete.
    fn create(
        &mut self,
        state: State,
        write: &dyn Fn(&Connection, Extent) -> rusqlite::Result<()>,
    ) -> Result<(), DataError> {
        self.connection = None;
        let new = database::build(&self.path, |file| {
            file.execute_batch(self.tables).and_then(|()| write(file, Extent::Everything))
        })?;
        let fingerprint = Fingerprint::of(&new)?;

        let name = self.path.file_name().unwrap_or_default().display();
        let found = Fingerprint::of(&self.path)?;
        if found.is_some() && (state == State::Foreign || found != self.known) {
            let kept = database::move_aside(&self.path, REPLACED)?;
            warn!(
                "somebody has replaced {name} while the agent runs. It stores its keys again, and keeps that file as {kept:?}"
            );
            self.displaced.push(kept);
        } else if found.is_some() {
            fs::copy(&self.path, database::with_suffix(&self.path, DAMAGED))?;
        } else if self.known.is_some() {
            warn!("somebody has removed {name} while the agent runs. It stores its keys again");
        }

        database::put_in_place(&new, &self.path)?;
        self.known = fingerprint;
        Ok(self.lock.sync()?)
    }
}

fn data_version(connection: &Connection) -> rusqlite::Result<i64> {
    connection.pragma_query_value(None, "data_version", |row| row.get(0))
}

/// The work of a database's thread.
pub(super) trait Store: Send + 'static {
    type Request: Send + 'static;

    /// Answers all requests that have waited.
    fn serve(&mut self, requests: Vec<Self::Request>);

    /// Stores what no request waits for. Returns when to do that again.
    fn catch_up(&mut self) -> Duration;
}

/// Starts the thread of `store`. It ends with the returned queue.
pub(super) fn spawn<S: Store>(name: &str, mut store: S) -> io::Result<Sender<S::Request>> {
    let (queue, requests) = mpsc::channel();
    thread::Builder::new().name(name.to_owned()).spawn(move || {
        let mut due = Instant::now();
        // How many callers the last commit has answered or kept waiting, and until when the former may be back.
        let (mut callers, mut back_by): (usize, _) = (0, due);
        let mut batch = Vec::new();
        loop {
            let began = Instant::now();
            if due <= began {
                let pause = store.catch_up();
                // Leave a slow disk to the requests for half of the time.
                due = Instant::now() + pause.max(began.elapsed().min(MAX_PAUSE));
            }
            if batch.is_empty() {
                match requests.recv_timeout(due.saturating_duration_since(Instant::now())) {
                    Ok(first) => batch.push(first),
                    Err(RecvTimeoutError::Timeout) => continue,
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            // Without this wait, busy callers form two groups that take turns, and each write waits for two commits.
            if callers >= MIN_CROWD {
                let next = || requests.recv_timeout(back_by.saturating_duration_since(Instant::now())).ok();
                batch.extend(iter::from_fn(next).take(callers.saturating_sub(batch.len())));
            }

            batch.extend(requests.try_iter());
            let (began, answered) = (Instant::now(), batch.len());
            store.serve(batch);
            batch = requests.try_iter().collect();
            (callers, back_by) = (answered + batch.len(), Instant::now() + began.elapsed().min(MAX_GATHERING));
        }
    })?;
    Ok(queue)
}

#[cfg(test)]
mod tests;
