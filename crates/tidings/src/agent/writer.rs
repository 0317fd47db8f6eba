//! The API's writes of keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use tidings_http::internal::{Diagnostics, KeyWriter, MetricsOutput, Problem};
use tidings_services::internal::Warning;
use tidings_services::internal::keys::{
    ALL_IDS, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, Role, check_instance, classify,
};
use tidings_tokio::{Cluster, Lifetime, WriteError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{error, info};

use super::Settings;
use super::checks::Check;
use super::data_dir::DataDir;
use super::monitor::Monitor;
use super::registrations::{self, OrphanedDrains, Registrations};
use crate::mode::misspelt_drain;

/// How often to look for drains without a registration.
const ORPHAN_INTERVAL: Duration = Duration::from_secs(10);

/// Refuses writes to the keys of checks, and stores all others if there is a data directory.
pub(super) struct Writer {
    cluster: Cluster,
    registrations: Arc<Registrations>,
    monitor: Arc<Monitor>,
    /// Locked while a key is published, so that no write overtakes a reload that gives its key to a check.
    checks: Mutex<Vec<Check>>,
    data_dir: Option<DataDir>,
}

impl Writer {
    pub(super) fn new(
        cluster: Cluster,
        registrations: Arc<Registrations>,
        monitor: Arc<Monitor>,
        settings: &Settings,
        data_dir: Option<DataDir>,
    ) -> Arc<Writer> {
        Arc::new(Writer { cluster, registrations, monitor, checks: settings.checks.clone().into(), data_dir })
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

    /// Deletes the drains of instances that have long been gone.
    pub(super) async fn keep_expiring_drains(self: Arc<Writer>) {
        let mut orphaned = OrphanedDrains::default();
        loop {
            sleep(ORPHAN_INTERVAL).await;
            for key in orphaned.expired(Instant::now(), &self.service_keys(None)) {
                info!(key, "a drain ends, because its instance has not been registered for an hour");
                let writer = Arc::clone(&self);
                // A failure has been logged, and the next round tries again.
                let _ = spawn_blocking(move || writer.delete(&key)).await;
            }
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

    /// Returns the written keys of all services or `only` one, and those of all checks, since they register an instance
    /// whether they pass or not.
    fn service_keys(&self, only: Option<&str>) -> Vec<String> {
        lock(&self.checks).iter().map(|check| check.key.clone()).chain(self.registrations.keys(only)).collect()
    }

    fn check_registration(&self, key: &str, value: &str) -> Result<(), Problem> {
        check_instance(key, Some(value))
            .map_err(|detail| Problem::new(StatusCode::BAD_REQUEST, "bad-instance", detail))?;
        match classify(key) {
            Some((service, Role::Address(_))) if self.registrations.get(key).is_none() => {
                let ids = registrations::ids(self.service_keys(Some(&service)).iter().chain([&key.to_owned()]));
                registrations::check_count(&service, ids[&service].len())
                    .map_err(|detail| Problem::new(StatusCode::CONFLICT, "too-many-instances", detail))
            }
            Some((service, Role::List)) if self.registrations.needs_list(&service) => {
                let detail = format!("the agent derives the key {key:?}; set agent.instance.{service}/ID instead");
                Err(Problem::new(StatusCode::CONFLICT, "derived-key", detail))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a write ends the host's drain, whose reason must then not show at the next one.
    fn outdates_reason(&self, key: &str, value: Option<&str>) -> bool {
        key == MODE_KEY
            && value != Some(MAINTENANCE)
            && self.cluster.get(MODE_KEY).as_deref() == Some(MAINTENANCE)
            && self.cluster.get(HOST_DRAIN_KEY).is_some()
    }

    fn unless_checked<T, E>(&self, key: &str, act: impl FnOnce(&Registrations) -> Result<T, E>) -> Result<T, Problem>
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
        Ok(act(&self.registrations)?)
    }

    fn write<T>(
        &self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce(&Registrations) -> Result<T, WriteError>,
    ) -> Result<T, Problem> {
        let outdates_reason = self.outdates_reason(key, value);
        let written = self.store(key, value, lifetime, publish)?;
        if outdates_reason {
            // The write stands, and a failure has been logged.
            let _ = self.delete(HOST_DRAIN_KEY);
        }
        Ok(written)
    }

    fn store<T>(
        &self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce(&Registrations) -> Result<T, WriteError>,
    ) -> Result<T, Problem> {
        let publish = || self.unless_checked(key, publish);
        let Some(data_dir) = &self.data_dir else { return publish() };

        // An invalid key must not be stored even for a moment: after a crash, it would prevent the start.
        self.unless_checked(key, |_| value.map_or(Ok(()), |value| self.cluster.check_set(key, value, lifetime)))?;
        data_dir.write(key, value, lifetime, publish).unwrap_or_else(|error| {
            error!(key, "cannot store a write in data_dir: {error}");
            let detail = format!(
                "the key {key:?} is unchanged, because data_dir cannot be written: {error}. Free or repair the disk. \
                 To take this host out of service without its disk, stop its agent, or let its checks fail"
            );
            Err(Problem::new(StatusCode::INSUFFICIENT_STORAGE, "not-stored", detail))
        })
    }
}

impl KeyWriter for Writer {
    fn try_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Option<Result<u64, Problem>> {
        // New instances take turns, so that they are counted. With a data directory, all but renewals do anyway.
        let is_new = self.data_dir.is_none() && classify(key).is_some() && self.registrations.get(key).is_none();
        if is_new || self.outdates_reason(key, Some(value)) || self.check_registration(key, value).is_err() {
            return None;
        }

        let publish = || self.unless_checked(key, |keys| keys.set(key, value, lifetime));
        match &self.data_dir {
            Some(data_dir) => data_dir.renew(key, value, lifetime, publish),
            None => Some(publish()),
        }
    }

    fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        self.check_registration(key, value)?;
        self.write(key, Some(value), lifetime, |keys| keys.set(key, value, lifetime))
    }

    fn delete(&self, key: &str) -> Result<Option<u64>, Problem> {
        // An instance may have been restarted since its last probe, and not be ready yet.
        if let Some((service, Role::Drain(drained))) = classify(key).filter(|_| self.cluster.get(key).is_some()) {
            self.monitor.start_afresh(|key| match classify(key) {
                Some((name, Role::Address(id))) => name == service && [id, ALL_IDS].contains(&drained),
                _ => false,
            });
        }
        self.write(key, None, Lifetime::Forever, |keys| keys.delete(key))
    }

    fn shadowed(&self) -> BTreeMap<String, Option<String>> {
        self.registrations.shadowed()
    }

    fn registered_ids(&self, service: &str) -> BTreeSet<String> {
        registrations::ids(&self.service_keys(Some(service))).remove(service).unwrap_or_default()
    }
}

impl Diagnostics for Writer {
    fn notices(&self) -> Vec<Warning> {
        let misspelt = self.cluster.get(MODE_KEY).and_then(|mode| misspelt_drain(&mode));
        let advice = "run 'tidings delete mode', and then 'tidings drain'";
        let misspelt = misspelt.map(|text| Warning::new("mode-misspelt", text, None, advice));

        let of_disk = self.data_dir.iter().flat_map(|data_dir| data_dir.diagnostics().notices());
        of_disk.chain(self.registrations.notice()).chain(misspelt).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        self.data_dir.iter().try_for_each(|data_dir| data_dir.diagnostics().metrics(out))
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
