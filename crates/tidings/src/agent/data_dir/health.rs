//! Reports a disk that fails or is slow: in the log, as a notice, and in the metrics.

use std::fmt;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use tidings_http::internal::MetricsOutput;
use tidings_services::internal::Warning;
use tracing::{info, warn};

use crate::agent::writer::lock;

/// A commit that takes longer is slow.
const SLOW: Duration = Duration::from_secs(2);
/// How often a disk in trouble is tried while there is nothing to store.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The health of one file.
pub(super) struct Health {
    wording: Wording,
    state: Mutex<State>,
}

struct Wording {
    failing: &'static str,
    failing_advice: &'static str,
    slow_advice: &'static str,
    recovered: &'static str,
}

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
    pub(super) fn of_own_keys() -> Health {
        let wording = Wording {
            failing: "data_dir cannot be written",
            failing_advice: "Published keys stay and can be renewed, but changes are refused. Free some space or repair \
                             the disk; the agent recovers by itself.",
            slow_advice: "Published keys stay and can be renewed, but changes wait for the disk. Find what keeps it \
                          busy, or move data_dir to another.",
            recovered: "data_dir works again",
        };
        Health { wording, state: Mutex::default() }
    }

    pub(super) fn of_shared_keys() -> Health {
        let wording = Wording {
            failing: "data_dir cannot store the shared keys",
            failing_advice: "A restart of all agents may lose changes. Remove the cause; the agent recovers by itself.",
            slow_advice: "Shared keys spread at once, but the answers to writes wait for the disk. Find what keeps it \
                          busy, or move data_dir to another.",
            recovered: "data_dir stores the shared keys again",
        };
        Health { wording, state: Mutex::default() }
    }

    /// Runs a commit, and notes how it went.
    pub(super) fn observe<T, E: fmt::Display>(&self, commit: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let began = Instant::now();
        lock(&self.state).running_since = Some(began);
        let result = commit();

        let mut state = lock(&self.state);
        state.running_since = None;
        let before = state.warning(&self.wording).map(|warning| warning.advice);
        state.last_ended = Some(Instant::now());
        state.last_took = began.elapsed();
        state.last_error = result.as_ref().err().map(E::to_string);
        state.failures += u64::from(result.is_err());

        let warning = state.warning(&self.wording);
        state.trouble_since = warning.is_some().then_some(state.trouble_since.unwrap_or(began));
        match warning {
            Some(warning) if before != Some(warning.advice) => warn!("{}. {}", warning.text, warning.advice),
            None if before.is_some() => info!("{}", self.wording.recovered),
            _ => {}
        }
        result
    }

    /// Counts a failure that does not last.
    pub(super) fn count_failure(&self) {
        lock(&self.state).failures += 1;
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        lock(&self.state).warning(&self.wording)
    }

    /// Returns whether to commit even without changes: at the start, and to find out that trouble is over.
    pub(super) fn needs_probe(&self) -> bool {
        let state = lock(&self.state);
        state.last_ended.is_none_or(|ended| state.trouble_since.is_some() && ended.elapsed() >= PROBE_INTERVAL)
    }
}

impl State {
    /// Returns the time of the last commit, or of the running one if that is longer.
    fn commit_time(&self) -> Duration {
        self.running_since.map_or(Duration::ZERO, |since| since.elapsed()).max(self.last_took)
    }

    fn warning(&self, wording: &Wording) -> Option<Warning> {
        let took = self.commit_time();
        let (code, text, advice) = match &self.last_error {
            Some(error) => ("data-dir-failing", format!("{}: {error}", wording.failing), wording.failing_advice),
            None if took > SLOW => {
                ("data-dir-slow", format!("a write to data_dir takes {took:.1?}"), wording.slow_advice)
            }
            None => return None,
        };
        Some(Warning::new(code, text, self.trouble_since.map_or(took, |since| since.elapsed()), advice))
    }
}

/// Writes the metrics of all files together.
pub(super) fn metrics(files: &[&Health], out: &mut MetricsOutput<'_>) -> fmt::Result {
    let failures = files.iter().map(|file| lock(&file.state).failures).sum();
    out.counter("data_dir_failures", "Writes to the data directory that failed", failures)?;

    let time = files.iter().map(|file| lock(&file.state).commit_time()).max().unwrap_or_default();
    let help = "Time of the last write to the data directory, or of the running one if that is longer";
    out.gauge_f64("data_dir_write_seconds", help, time.as_secs_f64())
}
