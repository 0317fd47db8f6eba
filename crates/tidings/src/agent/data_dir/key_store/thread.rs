//! Stores the waiting writes of own keys in one commit, and then publishes them in their order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use tidings_http::internal::Problem;
use tidings_tokio::internal::identity;
use tokio::sync::oneshot;
use tracing::error;

use super::super::DataError;
use super::super::keys_file::{self, Changes};
use super::super::run::{Owner, Recorder};
use super::super::table::Now;
use super::super::writer::{Extent, FileWriter, SYNC_INTERVAL, Store};
use super::{Memory, Shared};
use crate::agent::writer::{Write, Written, lock};

/// The shortest pause between two commits in the background.
const MIN_PAUSE: Duration = Duration::from_millis(50);

pub(super) enum Request {
    Write(Write, oneshot::Sender<Written>),
    /// Is answered once the file has all that memory has.
    Flush(oneshot::Sender<Result<(), String>>),
}

/// A write that has passed its checks.
struct Admitted {
    write: Write,
    /// The deletions that follow if it succeeds.
    outdated: Vec<Write>,
    answer: oneshot::Sender<Written>,
}

pub(super) struct KeyThread {
    shared: Arc<Shared>,
    file: FileWriter,
    owner: Owner,
    recorder: Recorder,
    is_record_stored: bool,
}

impl Store for KeyThread {
    type Request = Request;

    fn serve(&mut self, requests: Vec<Request>) {
        let (mut writes, mut flushes) = (VecDeque::new(), Vec::new());
        for request in requests {
            match request {
                Request::Write(write, answer) => writes.push_back((write, answer)),
                Request::Flush(answer) => flushes.push(answer),
            }
        }

        while !writes.is_empty() {
            let batch = self.admit(&mut writes);
            self.write(batch);
        }
        if !flushes.is_empty() {
            let stored = self.store_pending().map_err(|error| error.to_string());
            flushes.into_iter().for_each(|answer| _ = answer.send(stored.clone()));
        }
    }

    fn catch_up(&mut self) -> Duration {
        let began = Instant::now();
        // A failure has been logged.
        if self.store_pending().is_err() {
            return SYNC_INTERVAL;
        }
        let next_expiry = lock(&self.shared.memory).table.deadlines().map(|(_, at)| at).find(|at| *at > began);
        next_expiry
            .map_or(SYNC_INTERVAL, |at| at.saturating_duration_since(Instant::now()).clamp(MIN_PAUSE, SYNC_INTERVAL))
    }
}

impl KeyThread {
    pub(super) fn new(shared: Arc<Shared>, file: FileWriter, owner: Owner, recorder: Recorder) -> KeyThread {
        KeyThread { shared, file, owner, recorder, is_record_stored: false }
    }

    /// Stores the renewals, expiries and decisions, and what reloads and moves have changed.
    fn store_pending(&mut self) -> Result<(), DataError> {
        let publisher = &self.shared.publisher;
        let has_peer = || publisher.cluster.live_nodes().len() > 1;
        self.is_record_stored &= !self.recorder.follow(&identity(&publisher.cluster), has_peer);

        let now = Now::read();
        let mut memory = lock(&self.shared.memory);
        memory.table.review_lapses(|key| publisher.registrations.is_expected(key), now);
        memory.aside.remove(|write| write.expires_ms.is_some_and(|at| at <= now.unix_ms));
        let has_changes = memory.aside.has_changes() || !memory.table.pending(now).is_empty();
        drop(memory);

        if has_changes || !self.is_record_stored || self.shared.health.needs_probe() || !self.file.is_current() {
            self.commit(&Changes::new())?;
        }
        Ok(())
    }

    /// Takes the first writes that can share a commit, and answers those that are invalid. An invalid key must not be stored
    /// even for a moment: after a crash, it would prevent the start.
    fn admit(&self, writes: &mut VecDeque<(Write, oneshot::Sender<Written>)>) -> Vec<Admitted> {
        let publisher = &self.shared.publisher;
        let mut batch = Vec::new();
        let mut room = publisher.room();
        while let Some((write, answer)) = writes.pop_front_if(|(write, _)| room.take(write) || batch.is_empty()) {
            match publisher.check(&write) {
                Ok(()) => batch.push(Admitted { outdated: publisher.outdated_by(&write), write, answer }),
                Err(problem) => self.answer(&write, answer, Err(problem)),
            }
        }
        batch
    }

    fn write(&mut self, batch: Vec<Admitted>) {
        let written = Now::read();
        let memory = lock(&self.shared.memory);
        let mut rows = Changes::new();
        for Write { key, value, lifetime } in batch.iter().flat_map(|it| [&it.write].into_iter().chain(&it.outdated)) {
            rows.insert(key.clone(), memory.table.row_for(key, value.as_deref(), *lifetime, written));
        }
        let needs_commit = rows.iter().any(|(key, row)| memory.table.stored(key) != row.as_ref());
        drop(memory);

        let stored = if needs_commit { self.commit(&rows) } else { Ok(()) };
        let results = match &stored {
            Ok(()) => self.publish(&batch, rows, written),
            Err(error) => self.refuse(&batch, error),
        };
        for (Admitted { write, answer, .. }, result) in batch.into_iter().zip(results) {
            self.answer(&write, answer, result);
        }
    }

    /// Publishes the writes whose `rows` are stored. Takes back the rows of those that fail.
    fn publish(&mut self, batch: &[Admitted], mut rows: Changes, written: Now) -> Vec<Written> {
        let publish = |memory: &mut Memory, write @ Write { key, value, lifetime }: &Write| {
            let now = Now::read();
            let version = self.shared.publisher.publish(write)?;
            // A row names the key's setting, which a reload may have changed during the commit.
            let row = memory.table.row_for(key, value.as_deref(), *lifetime, written);
            memory.table.replace(key, row, now);
            memory.aside.note_write(key, value.as_deref());
            Ok(version)
        };
        let results = Vec::from_iter(batch.iter().map(|Admitted { write, outdated, .. }| {
            let mut memory = lock(&self.shared.memory);
            // The write stands even if a deletion fails.
            publish(&mut memory, write).inspect(|_| outdated.iter().for_each(|it| _ = publish(&mut memory, it)))
        }));

        let memory = lock(&self.shared.memory);
        rows.retain(|key, row| std::mem::replace(row, memory.table.stored(key).cloned()) != *row);
        drop(memory);
        if !rows.is_empty() {
            // After a failure, the background stores everything.
            let _ = self.commit(&rows);
        }
        results
    }

    /// Answers the writes whose commit has failed. Those that only renew a key succeed all the same.
    fn refuse(&mut self, batch: &[Admitted], error: &DataError) -> Vec<Written> {
        // The commit may be on the disk, and a restart must not bring what was refused.
        if !matches!(error, DataError::InUse) && self.commit(&Changes::new()).is_err() {
            let mut memory = lock(&self.shared.memory);
            let stored =
                Vec::from_iter(batch.iter().map(|it| &it.write.key).filter(|key| memory.table.stored(key).is_some()));
            memory.in_doubt.extend(stored.into_iter().cloned());
        }

        let refuse = |Admitted { write: write @ Write { key, .. }, .. }: &Admitted| {
            let renewed = lock(&self.shared.memory).renew(write, &self.shared.publisher);
            renewed.unwrap_or_else(|| {
                error!(key, "cannot store a write in data_dir: {error}");
                let detail = format!(
                    "the key {key:?} is unchanged, because data_dir cannot be written: {error}. Free or repair the disk. \
                     To take this host out of service without its disk, stop its agent, or let its checks fail"
                );
                Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, "not-stored", detail))
            })
        };
        batch.iter().map(refuse).collect()
    }

    fn answer(&self, write: &Write, answer: oneshot::Sender<Written>, result: Written) {
        let mut memory = lock(&self.shared.memory);
        match memory.waiting.get_mut(&write.key) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = memory.waiting.remove(&write.key),
        }
        drop(memory);
        // The caller may have hung up.
        let _ = answer.send(result);
    }

    /// Stores all that memory has, and then `rows`.
    fn commit(&mut self, rows: &Changes) -> Result<(), DataError> {
        let KeyThread { shared, file, owner, recorder, is_record_stored } = self;
        let mut memory = lock(&shared.memory);
        let (mut pending, aside) = (memory.table.pending(Now::read()), memory.aside.take_changes());
        drop(memory);
        pending.retain(|key, _| !rows.contains_key(key));

        shared.health.observe(|| {
            file.commit(|file, extent| {
                if extent == Extent::Everything || !*is_record_stored {
                    keys_file::write_run(file, owner, &recorder.record)?;
                }
                if extent == Extent::Everything {
                    keys_file::clear(file)?;
                    let memory = lock(&shared.memory);
                    let (all, all_aside) = (memory.table.rows(), memory.aside.rows());
                    drop(memory);
                    keys_file::write_rows(file, &all)?;
                    keys_file::write_set_aside(file, &all_aside)?;
                }
                keys_file::write_set_aside(file, &aside)?;
                keys_file::write_rows(file, &pending)?;
                keys_file::write_rows(file, rows)
            })
        })?;

        // Own keys that somebody has put there are never merged.
        file.take_displaced();
        *is_record_stored = true;
        let mut memory = lock(&shared.memory);
        memory.table.committed(pending, Now::read());
        memory.in_doubt.clear();
        Ok(())
    }
}
