//! The API's writes of keys.

mod publisher;

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings_http::internal::{Diagnostics, KeyWriter, MetricsOutput, Problem};
use tidings_services::internal::Warning;
use tidings_services::internal::keys::MODE_KEY;
use tidings_tokio::{Lifetime, WriteError};
use tokio::time::sleep;
use tracing::info;

pub(super) use self::publisher::{Publisher, Write, Written};
use super::Settings;
use super::data_dir::DataDir;
use crate::mode::misspelt_drain;

/// How often to look for drains without a registration.
const ORPHAN_INTERVAL: Duration = Duration::from_secs(10);

pub(super) type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Publishes each write, by way of the data directory if there is one.
pub(super) struct Writer {
    pub(super) publisher: Arc<Publisher>,
    pub(super) data_dir: Option<Arc<DataDir>>,
}

impl Writer {
    /// Calls `publish` between two writes, and adopts the settings if it succeeds. Never waits for the disk.
    pub(super) fn reconfigure(
        &self,
        settings: &Settings,
        publish: impl FnOnce() -> Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        let publish = || {
            let mut checks = lock(&self.publisher.checks);
            publish().map(|()| checks.clone_from(&settings.checks))
        };
        match &self.data_dir {
            Some(data_dir) => data_dir.reconfigure(settings, publish),
            None => publish(),
        }
    }

    /// Deletes the drains of instances that have long been gone.
    pub(super) async fn keep_expiring_drains(self: Arc<Writer>) {
        loop {
            sleep(ORPHAN_INTERVAL).await;
            for scope in self.publisher.registrations.outdated_drains() {
                info!("{scope} was removed an hour ago, or too many drains have no instance, so its drain ends");
                // A failure has been logged, and the next round tries again.
                let _ = self.delete(&scope.key()).await;
            }
        }
    }

    /// Stores the latest renewals and expiries, and what a reload has changed. Waits a few seconds at most.
    pub(super) async fn flush(&self) {
        if let Some(data_dir) = &self.data_dir {
            data_dir.flush().await;
        }
    }

    fn write(&self, write: Write) -> Boxed<Written> {
        if let Some(data_dir) = &self.data_dir {
            return data_dir.write(write);
        }
        let outdated = self.publisher.outdated_by(&write);
        // The write stands even if a deletion fails.
        let written =
            self.publisher.publish(&write).inspect(|_| outdated.iter().for_each(|it| _ = self.publisher.publish(it)));
        Box::pin(async { written })
    }
}

impl KeyWriter for Writer {
    fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Boxed<Result<u64, Problem>> {
        let written = self.write(Write { key: key.to_owned(), value: Some(value.to_owned()), lifetime });
        Box::pin(async { written.await.map(Option::unwrap_or_default) })
    }

    fn delete(&self, key: &str) -> Boxed<Written> {
        self.write(Write::deletion(key))
    }

    fn is_durable(&self) -> bool {
        self.data_dir.is_some()
    }
}

impl Diagnostics for Writer {
    fn notices(&self) -> Vec<Warning> {
        let misspelt = self.publisher.cluster.get(MODE_KEY).and_then(|mode| misspelt_drain(&mode));
        let advice = "run 'tidings delete mode', and then 'tidings drain'";
        let misspelt = misspelt.map(|text| Warning::new("mode-misspelt", text, None, advice));

        let of_disk = self.data_dir.iter().flat_map(|data_dir| data_dir.notices());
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
        of_disk.chain(self.publisher.registrations.notice()).chain(misspelt).chain(forgets).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        self.data_dir.iter().try_for_each(|data_dir| data_dir.metrics(out))
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
