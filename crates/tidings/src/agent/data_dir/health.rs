//! Reports a disk that fails or is slow: in the log, as a notice, and in the metrics.

use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tidings_http::internal::{Diagnostics, MetricsOutput, Warning};
use tracing::{info, warn};

use super::DataError;
use crate::agent::writer::lock;

/// A commit that takes longer is slow. The alert `TidingsDataDirSlow` has the same limit.
const SLOW: Duration = Duration::from_secs(2);
/// How often a disk in trouble is tried while there is nothing to store.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

const FAILING_ADVICE: &str = "Published keys stay and can be renewed, but changes are refused. Free some space or repair \
                              the disk; the agent recovers by itself.";
const SLOW_ADVICE: &str = "Published keys stay and can be renewed, but changes wait for the disk. Find what keeps it \
                           busy, or move data_dir to another.";

#[derive(Default)]
pub(super) struct Health(Mutex<State>);

#[derive(Default)]
struct State {
    running_since: Option<Instant>,
    last_ended: Option<Instant>,
    last_took: Duration,
    last_error: Option<String>,
    /// Since when all commits have failed or been slow.
    trouble_since: Option<Instant>,
    failures: u64,
}

impl Health {
    /// Runs a commit, and notes how it went.
    pub(super) fn observe(&self, commit: impl FnOnce() -> Result<(), DataError>) -> Result<(), DataError> {
        let began = Instant::now();
        lock(&self.0).running_since = Some(began);
        let result = commit();

        let mut state = lock(&self.0);
        state.running_since = None;
        let before = state.warning().map(|warning| warning.advice);
        state.last_ended = Some(Instant::now());
        state.last_took = began.elapsed();
        state.last_error = result.as_ref().err().map(DataError::to_string);
        state.failures += u64::from(result.is_err());

        let warning = state.warning();
        state.trouble_since = warning.is_some().then_some(state.trouble_since.unwrap_or(began));
        match warning {
            Some(warning) if before != Some(warning.advice) => warn!("{}. {}", warning.text, warning.advice),
            None if before.is_some() => info!("data_dir works again"),
            _ => {}
        }
        result
    }

    /// Returns whether to commit even without changes: at the start, and to find out that trouble is over.
    pub(super) fn needs_probe(&self) -> bool {
        let state = lock(&self.0);
        state.last_ended.is_none_or(|ended| state.trouble_since.is_some() && ended.elapsed() >= PROBE_INTERVAL)
    }
}

impl State {
    /// Returns the time of the last commit, or of the running one if that is longer.
    fn commit_time(&self) -> Duration {
        self.running_since.map_or(Duration::ZERO, |since| since.elapsed()).max(self.last_took)
    }

    fn warning(&self) -> Option<Warning> {
        let took = self.commit_time();
        let (code, text, advice) = match &self.last_error {
            Some(error) => ("data-dir-failing", format!("data_dir cannot be written: {error}"), FAILING_ADVICE),
            None if took > SLOW => ("data-dir-slow", format!("a write to data_dir takes {took:.1?}"), SLOW_ADVICE),
            None => return None,
        };
        Some(Warning::new(code, text, self.trouble_since.map_or(took, |since| since.elapsed()), advice))
    }
}

impl Diagnostics for Health {
    fn notices(&self) -> Vec<Warning> {
        lock(&self.0).warning().into_iter().collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        let state = lock(&self.0);
        out.counter("data_dir_failures", "Writes to the data directory that failed", state.failures)?;
        let help = "Time of the last write to the data directory, or of the running one if that is longer";
        out.gauge_f64("data_dir_write_seconds", help, state.commit_time().as_secs_f64())
    }
}
