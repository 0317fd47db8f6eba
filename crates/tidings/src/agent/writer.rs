//! The API's writes of keys.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::StatusCode;
use tidings_http::internal::{Diagnostics, KeyWriter, MetricsOutput, Problem};
use tidings_services::internal::Warning;
use tidings_services::internal::keys::{
    FORMER_MODE_KEY, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, Role, check_instance, classify, doubt, is_drain,
};
use tidings_services::internal::registry::{Registrations, check_count};
use tidings_tokio::{Cluster, Lifetime, WriteError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{error, info, warn};

use super::Settings;
use super::checks::Check;
use super::data_dir::DataDir;
use crate::mode::misspelt_drain;

/// How often to look for drains without a registration.
const ORPHAN_INTERVAL: Duration = Duration::from_secs(10);

/// Refuses writes to the keys of checks, and stores all others if there is a data directory.
pub(super) struct Writer {
    cluster: Cluster,
    registrations: Arc<Registrations>,
    /// Locked while a key is published, so that no write overtakes a reload that gives its key to a check.
    checks: Mutex<Vec<Check>>,
    data_dir: Option<DataDir>,
}

impl Writer {
    pub(super) fn new(
        cluster: Cluster,
        registrations: Arc<Registrations>,
        settings: &Settings,
        data_dir: Option<DataDir>,
    ) -> Arc<Writer> {
        Arc::new(Writer { cluster, registrations, checks: settings.checks.clone().into(), data_dir })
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
            data_dir.keep_stored(&self.registrations).await;
        }
    }

    /// Deletes the drains of instances that have long been gone.
    pub(super) async fn keep_expiring_drains(self: Arc<Writer>) {
        loop {
            sleep(ORPHAN_INTERVAL).await;
            for scope in self.registrations.outdated_drains() {
                info!("{scope} was removed an hour ago, or too many drains have no instance, so its drain ends");
                let writer = Arc::clone(&self);
                // A failure has been logged, and the next round tries again.
                let _ = spawn_blocking(move || writer.delete(&scope.key())).await;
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
            data_dir.review_lapses(&self.registrations);
            data_dir.flush().await;
        }
    }

    fn check_registration(&self, key: &str, value: &str) -> Result<(), Problem> {
        check_instance(key, Some(value))
            .map_err(|detail| Problem::new(StatusCode::BAD_REQUEST, "bad-instance", detail))?;
        match classify(key) {
            Some((service, Role::Address(id))) if self.registrations.get(key).is_none() => {
                let mut ids = self.registrations.ids(&service);
                ids.insert(id.to_owned());
                check_count(&service, ids.len())
                    .map_err(|detail| Problem::new(StatusCode::CONFLICT, "too-many-instances", detail))
            }
            Some((service, Role::List)) if self.registrations.needs_list(&service) => {
                let detail = format!("the agent derives the key {key:?}; set agent.instance.{service}/ID instead");
                Err(Problem::new(StatusCode::CONFLICT, "derived-key", detail))
            }
            _ => Ok(()),
        }
    }

    /// Returns the keys that a write outdates by ending the host's drain. They must not count for the next one.
    fn outdated_by(&self, key: &str, value: Option<&str>) -> Vec<&'static str> {
        let ends_drain = key == MODE_KEY
            && value != Some(MAINTENANCE)
            && self.registrations.get(key).as_deref() == Some(MAINTENANCE);
        let is_outdated = |other: &&str| ends_drain && self.registrations.get(other).is_some();
        [HOST_DRAIN_KEY, FORMER_MODE_KEY].into_iter().filter(is_outdated).collect()
    }

    /// Returns what to log about a write. A renewal gets no second warning.
    fn warning(&self, key: &str, value: &str) -> Option<String> {
        let warning = match self.data_dir {
            None if is_drain(key, value) => {
                format!("the drain in {key:?} ends if the agent restarts, because it has no data_dir")
            }
            _ => doubt(key, Some(value))?,
        };
        (self.registrations.get(key).as_deref() != Some(value)).then_some(warning)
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
        let outdated = self.outdated_by(key, value);
        let written = self.store(key, value, lifetime, publish)?;
        for key in outdated {
            // The write stands, and a failure has been logged.
            let _ = self.delete(key);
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
        let is_plain = self.outdated_by(key, Some(value)).is_empty() && self.warning(key, value).is_none();
        if is_new || !is_plain || self.check_registration(key, value).is_err() {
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
        let warning = self.warning(key, value);
        let version = self.write(key, Some(value), lifetime, |keys| keys.set(key, value, lifetime))?;
        warning.inspect(|warning| warn!("{warning}"));
        Ok(version)
    }

    fn delete(&self, key: &str) -> Result<Option<u64>, Problem> {
        self.write(key, None, Lifetime::Forever, |keys| keys.delete(key))
    }

    fn is_durable(&self) -> bool {
        self.data_dir.is_some()
    }
}

impl Diagnostics for Writer {
    fn notices(&self) -> Vec<Warning> {
        let misspelt = self.cluster.get(MODE_KEY).and_then(|mode| misspelt_drain(&mode));
        let advice = "run 'tidings delete mode', and then 'tidings drain'";
        let misspelt = misspelt.map(|text| Warning::new("mode-misspelt", text, None, advice));

        let of_disk = self.data_dir.iter().flat_map(|data_dir| data_dir.diagnostics().notices());
        let forgets = self.data_dir.is_none().then(|| {
            let text =
                "this agent has no data_dir, so a restart undoes its drains and the keys that were set at run time";
            Warning::new(
                "no-data-dir",
                text.to_owned(),
                None,
                "set data_dir to a directory that the agent may write to",
            )
        });
        of_disk.chain(self.registrations.notice()).chain(misspelt).chain(forgets).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        self.data_dir.iter().try_for_each(|data_dir| data_dir.diagnostics().metrics(out))
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
