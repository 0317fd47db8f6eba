//! Keeps other agents out of a data directory. SQLite knows how to lock a file on every system.

use std::fs::DirBuilder;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use rusqlite::Connection;

use super::DataError;
use super::database::{self, Fingerprint};
use crate::agent::writer::lock;

/// An empty file. A lock on the keys would keep backups out.
pub(super) const LOCK: &str = "lock";

/// A data directory. Whoever writes in it calls [`hold`](Lock::hold) first.
pub(super) struct Lock {
    pub(super) directory: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    held: Option<(Connection, Fingerprint)>,
    /// How many levels of the directory this process has created, and not yet flushed.
    new_levels: usize,
}

impl Lock {
    /// Locks nothing yet.
    pub(super) fn new(directory: &Path) -> io::Result<Lock> {
        // SQLite would read a relative path that begins with `file:` as a URI.
        Ok(Lock { directory: std::path::absolute(directory)?, state: Mutex::default() })
    }

    /// Locks the directory until this value is dropped. Creates it and the lock's file, also if they were removed meanwhile.
    pub(super) fn hold(&self) -> Result<(), DataError> {
        let path = self.directory.join(LOCK);
        let mut state = lock(&self.state);
        let found = Fingerprint::of(&path)?;
        if state.held.as_ref().is_some_and(|(_, held)| found.is_some_and(|found| found.is_same_file(held))) {
            return Ok(());
        }

        state.held = None;
        state.new_levels = self.directory.ancestors().take_while(|path| !path.exists()).count().max(state.new_levels);
        create_directory(&self.directory)?;
        database::create_empty(&path)?;
        let connection = database::connect(&path)?;
        connection.execute_batch("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE")?;
        state.held = Fingerprint::of(&path)?.map(|fingerprint| (connection, fingerprint));
        Ok(())
    }

    /// Makes the directory and the names in it survive a loss of power.
    pub(super) fn sync(&self) -> io::Result<()> {
        // The topmost may be unreadable, which must not fail every commit.
        let levels = 1 + std::mem::take(&mut lock(&self.state).new_levels);
        self.directory.ancestors().take(levels).try_for_each(database::sync_directory)
    }
}

/// Returns whether an agent has locked the directory. It only reads, so two callers do not take each other for that agent.
pub(super) fn is_in_use(directory: &Path) -> bool {
    let try_to_read = || -> Result<(), DataError> {
        let file = database::connect_to_read(&directory.join(LOCK))?;
        file.busy_timeout(Duration::ZERO)?;
        Ok(file.pragma_query(None, "schema_version", |_| Ok(()))?)
    };
    matches!(try_to_read(), Err(DataError::InUse))
}

fn create_directory(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}
