//! The history: which members and instances were away, when, and why.
//!
//! [`observer`] tells a [`Record`] what the node sees. The record has no clock and does no I/O. It keeps a [`row`] for
//! each absence, and [`answer`] groups them into incidents.

mod answer;
mod observer;
mod record;
mod row;
mod rows;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings_driver::{Cluster, Runtime};

pub use self::answer::{Answer, Question};
pub use self::record::Record;
pub use self::record::stored::Key;
use crate::catalogue::Catalogue;
use crate::task::Task;
use crate::time::now_ms;
use crate::warning::Warning;

/// The most members whose crash loops get a notice.
const MAX_NOTICES: usize = 3;

/// The history of one node. Clones share their state.
#[derive(Clone)]
pub struct History {
    record: Arc<Mutex<Record>>,
    /// Dropping the last clone ends the task.
    _task: Arc<Task>,
}

impl History {
    /// Starts to observe `cluster` once the `stored` record has arrived.
    pub fn start<R: Runtime>(
        cluster: &Cluster<R>,
        catalogue: Option<Catalogue>,
        stored: impl Future<Output = Record> + Send + 'static,
    ) -> History {
        let record = Arc::default();
        let task = Task::spawn::<R>(observer::observe(cluster.clone(), catalogue, Arc::clone(&record), stored));
        History { record, _task: Arc::new(task) }
    }

    /// Locks the record. Requests wait meanwhile, so do no I/O.
    pub fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    /// Answers `GET /v1/history`.
    pub fn answer(&self, question: &Question) -> Answer {
        question.answer(&self.record(), now_ms())
    }

    /// Returns the present crash loops.
    pub fn notices(&self) -> Vec<Warning> {
        const ADVICE: &str = "read its log, and look for OOM kills in dmesg; 'tidings history' has the times";

        let (record, now) = (self.record(), now_ms());
        let notices = record.crash_loops(now).take(MAX_NOTICES).map(|row| {
            let text = format!("{:.100} is in a crash loop: {} restarts without a goodbye", row.member, row.times());
            Warning::new("crash-loop", text, Duration::from_millis(now.saturating_sub(row.from)), ADVICE)
        });
        notices.collect()
    }

    /// Returns the services that are lost, each with `false` if an operator has accepted that.
    pub fn losses(&self) -> Vec<(String, bool)> {
        let (record, now) = (self.record(), now_ms());
        record.losses().filter_map(|(name, loss)| Some((name.to_owned(), loss.alerts(now)?))).collect()
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}
