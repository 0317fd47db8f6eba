//! The history: which members and instances were away, when, and why.
//!
//! [`observer`] tells a [`Record`] what the node sees. The record has no clock and does no I/O. It keeps a [`row`] for
//! each absence. Only [`answer`] summarises them: into [`series`], groups and deploys.

mod answer;
mod cause;
mod loops;
mod observer;
pub(crate) mod present;
mod record;
mod requests;
mod row;
mod rows;
mod series;
mod successors;
mod survey;
mod tally;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use tidings_driver::{AnyCluster, Member, Runtime, WriteError};

pub(crate) use self::answer::groups::{MAX_GAP, MAX_SPAN};
pub use self::answer::{Answer, Question};
pub use self::record::Record;
pub use self::record::stored::Key;
use self::row::{Millis, millis};
use crate::catalogue::Catalogue;
use crate::keys::forgotten::Request;
use crate::task::Task;
use crate::warning::Warning;

/// The history of one node. Clones share their state.
#[derive(Clone)]
pub struct History {
    record: Arc<Mutex<Record>>,
    now: fn() -> Millis,
    /// Dropping the last clone ends the task.
    _task: Arc<Task>,
}

impl History {
    /// Starts to observe `cluster`, in a task on `R`, once the `stored` record has arrived.
    pub fn start<R: Runtime>(
        cluster: &AnyCluster,
        catalogue: Option<Catalogue>,
        stored: impl Future<Output = Record> + Send + 'static,
    ) -> History {
        let record = Arc::default();
        let task = Task::spawn::<R>(observer::observe::<R>(cluster.clone(), catalogue, Arc::clone(&record), stored));
        History { record, now: wall_clock::<R>, _task: Arc::new(task) }
    }

    /// Locks the record. Requests wait meanwhile, so do no I/O.
    pub fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    /// Stops expecting a member back, which the node may still list. Returns whether it was expected.
    pub(crate) fn forget(&self, name: &str, listed: Option<&Member>) -> bool {
        self.record().forget(name, listed.map(observer::run), self.now_ms())
    }

    /// Asks all agents to do so too. Returns whether this node knows of the member.
    pub(crate) fn forget_everywhere(
        &self,
        cluster: &AnyCluster,
        name: &str,
        listed: Option<&Member>,
    ) -> Result<bool, WriteError> {
        let (mut record, now) = (self.record(), self.now_ms());
        let Some(run) = listed.map(observer::run).or(record.ended_run(name)) else { return Ok(false) };
        requests::make(cluster, &mut record, &Request { name: name.to_owned(), run, at_ms: now }, now)?;
        Ok(true)
    }

    /// Answers `GET /v1/history`.
    pub fn answer(&self, question: &Question) -> Answer {
        question.answer(&self.record(), (self.now)())
    }

    /// Returns the notices about members that keep crashing, restarting or dropping out.
    pub fn notices(&self) -> Vec<Warning> {
        loops::notices(&self.record(), (self.now)())
    }

    /// Returns the services that are lost, each with `false` if an operator has accepted that.
    pub fn losses(&self) -> Vec<(String, bool)> {
        let (record, now) = (self.record(), (self.now)());
        record.losses().filter_map(|(name, loss)| Some((name.to_owned(), loss.alerts(now)?))).collect()
    }
}

fn wall_clock<R: Runtime>() -> Millis {
    millis(R::wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default())
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}
