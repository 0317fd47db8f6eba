//! The API's writes of keys.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::StatusCode;
use tidings_http::internal::{Diagnostics, KeyWriter, MetricsOutput, Problem, Warning};
use tidings_tokio::{Cluster, Lifetime, WriteError};
use tracing::error;

use super::Settings;
use super::checks::Check;
use super::data_dir::DataDir;

/// Refuses writes to the keys of checks, and stores all others if there is a data directory.
pub(super) struct Writer {
    cluster: Cluster,
    /// Locked while a key is published, so that no write overtakes a reload that gives its key to a check.
    checks: Mutex<Vec<Check>>,
    data_dir: Option<DataDir>,
}

impl Writer {
    pub(super) fn new(cluster: Cluster, settings: &Settings, data_dir: Option<DataDir>) -> Arc<Writer> {
        Arc::new(Writer { cluster, checks: settings.checks.clone().into(), data_dir })
    }

    /// Calls `publish` between two writes, and adopts the settings if it succeeds. Never waits for the disk.
    pub(super) fn reconfigure(
        &self,
        settings: &Settings,
        publish: impl FnOnce() -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        let publish = || {
            let mut checks = lock(&self.checks);
            publish().map(|()| checks.clone_from(&settings.checks))
        };
        match &self.data_dir {
            Some(data_dir) => data_dir.reconfigure(settings, publish),
            None => publish(),
        }
    }

    /// Stores renewals and expiries in the background.
    pub(super) async fn keep_stored(self: Arc<Writer>) {
        if let Some(data_dir) = &self.data_dir {
            data_dir.keep_stored().await;
        }
    }

    /// Removes the stored writes that edited settings have overridden. Waits a few seconds at most.
    pub(super) async fn settle(&self) {
        if let Some(data_dir) = &self.data_dir {
            data_dir.settle().await;
        }
    }

    /// Stores the latest renewals and expiries. Waits a few seconds at most.
    pub(super) async fn flush(&self) {
        if let Some(data_dir) = &self.data_dir {
            data_dir.flush().await;
        }
    }

    fn unless_checked<T, E>(&self, key: &str, act: impl FnOnce(&Cluster) -> Result<T, E>) -> Result<T, Problem>
    where
        Problem: From<E>,
    {
        let checks = lock(&self.checks);
        if checks.iter().any(|check| check.writes(key)) {
            let detail = format!(
                "the key {key:?} belongs to a check; change it in the agent's settings, or set another key, such as \
                 mode=maintenance"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "checked-key", detail));
        }
        Ok(act(&self.cluster)?)
    }

    fn write<T>(
        &self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce(&Cluster) -> Result<T, WriteError>,
    ) -> Result<T, Problem> {
        let publish = || self.unless_checked(key, publish);
        let Some(data_dir) = &self.data_dir else { return publish() };

        // An invalid key must not be stored even for a moment: after a crash, it would prevent the start.
        self.unless_checked(key, |cluster| value.map_or(Ok(()), |value| cluster.check_set(key, value, lifetime)))?;
        data_dir.write(key, value, lifetime, publish).unwrap_or_else(|error| {
            error!(key, "cannot store a write in data_dir: {error}");
            let detail = format!(
                "the key {key:?} is unchanged, because data_dir cannot be written: {error}. To take this host out of \
                 service without its disk, stop its agent, or let its checks fail"
            );
            Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, "not-stored", detail))
        })
    }
}

impl KeyWriter for Writer {
    fn try_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Option<Result<u64, Problem>> {
        let publish = || self.unless_checked(key, |cluster| cluster.set_with(key, value, lifetime));
        match &self.data_dir {
            Some(data_dir) => data_dir.renew(key, value, lifetime, publish),
            None => Some(publish()),
        }
    }

    fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        self.write(key, Some(value), lifetime, |cluster| cluster.set_with(key, value, lifetime))
    }

    fn delete(&self, key: &str) -> Result<Option<u64>, Problem> {
        self.write(key, None, Lifetime::Forever, |cluster| cluster.delete(key))
    }
}

impl Diagnostics for Writer {
    fn notices(&self) -> Vec<Warning> {
        self.data_dir.iter().flat_map(|data_dir| data_dir.diagnostics().notices()).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        self.data_dir.iter().try_for_each(|data_dir| data_dir.diagnostics().metrics(out))
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
