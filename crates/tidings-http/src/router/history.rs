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

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::routing::get;
use axum::{Json, Router};
use tidings_driver::{Cluster, Runtime};

use self::answer::{Answer, Question};
pub use self::record::Record;
pub use self::record::stored::Key;
use super::diagnostics::Diagnostics;
use super::events::now_ms;
use super::problem::Problem;
use super::services::Catalogue;
use super::task::Task;
use super::warnings::Warning;
use crate::metrics::output::Output;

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
    pub(super) fn start<R: Runtime>(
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

    pub(super) fn routes(self) -> Router {
        Router::new().route("/v1/history", get(history)).with_state(self)
    }
}

async fn history(
    State(history): State<History>,
    question: Result<Query<Question>, QueryRejection>,
) -> Result<Json<Answer>, Problem> {
    let Query(question) = question?;
    Ok(Json(question.answer(&history.record(), now_ms())))
}

impl Diagnostics for History {
    fn notices(&self) -> Vec<Warning> {
        const ADVICE: &str = "read its log, and look for OOM kills in dmesg; 'tidings history' has the times";

        let (record, now) = (self.record(), now_ms());
        let notices = record.crash_loops(now).take(MAX_NOTICES).map(|row| {
            let text = format!("{:.100} is in a crash loop: {} restarts without a goodbye", row.member, row.times());
            Warning::new("crash-loop", text, Duration::from_millis(now.saturating_sub(row.from)), ADVICE)
        });
        notices.collect()
    }

    fn metrics(&self, out: &mut Output<'_>) -> fmt::Result {
        let (record, now) = (self.record(), now_ms());
        let rows = record.losses().filter_map(|(name, loss)| Some(([("service", name)], u64::from(loss.alerts(now)?))));
        out.gauges("service_lost", "1 if a service has vanished with its last members, 0 once they are forgotten", rows)
    }
}

fn lock(record: &Mutex<Record>) -> MutexGuard<'_, Record> {
    record.lock().unwrap_or_else(PoisonError::into_inner)
}
