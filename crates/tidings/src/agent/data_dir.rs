//! The data directory: the agent's own keys, the shared keys, the members, the history and the unread messages.
//!
//! At the start, [`verdict`] decides whose state it is, and [`start`] makes every store follow. What does not apply is
//! [set aside](set_aside). From then on, memory is the truth, and [`writer`] keeps both databases equal to it.

mod database;
mod error;
mod health;
mod history_file;
mod journal;
mod key_store;
mod keys_aside;
mod keys_file;
mod location;
mod lock;
mod map_file;
mod map_lost;
mod map_store;
mod map_withheld;
mod messages;
mod ownership;
mod run;
mod set_aside;
mod siblings;
mod start;
mod table;
mod verdict;
mod writer;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use tidings_http::internal::{
    AgentOptions, Decision, Diagnostics, MetricsOutput, Recovery, SetAside, SharedStore, take_unread,
};
use tidings_http::{Api, ApiBuilder};
use tidings_services::internal::Warning;
use tidings_services::internal::keys::{MAINTENANCE, MODE_KEY};
use tidings_tokio::Cluster;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::{error, info, warn};

pub(crate) use self::error::{DataError, OpenError};
use self::health::Health;
use self::history_file::HistoryFile;
use self::key_store::KeyStore;
use self::lock::Lock;
use self::map_store::{Lost, MapStore};
use self::set_aside::Aside;
pub(super) use self::start::{Loaded, Opened};
use self::verdict::Verdict;
use super::Settings;
use super::writer::{Boxed, Publisher, Write, Written};

const SERVICES: &str = "services.json";
/// How long the agent waits for the disk at a start, a reload or a stop.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The data directory of a running node. No other process can write to it meanwhile.
pub(super) struct DataDir {
    lock: Arc<Lock>,
    cluster: Cluster,
    verdict: Verdict,
    keys: KeyStore,
    /// `None` if the agent has no shared keys.
    map: Option<Arc<MapStore>>,
    history: Arc<HistoryFile>,
    doubted_drain: Option<Warning>,
}

impl DataDir {
    /// Starts the writers, once the node runs with what was `loaded`.
    pub(super) fn start(loaded: Loaded, publisher: Arc<Publisher>) -> io::Result<Arc<DataDir>> {
        let Loaded { lock, verdict, keys, map, expects_members, doubted_drain } = loaded;
        let cluster = publisher.cluster.clone();
        let history = HistoryFile::new(Arc::clone(&lock), keys.owner.clone(), expects_members);
        let map = map
            .zip(cluster.shared_map().ok())
            .map(|(loaded, map)| MapStore::start(loaded, &cluster, map).map(Arc::new));
        let (map, keys) = (map.transpose()?, KeyStore::start(keys, publisher)?);
        Ok(Arc::new(DataDir { lock, cluster, verdict, keys, map, history, doubted_drain }))
    }

    /// Connects the API. It then answers a write of a shared key only once that is on the disk.
    pub(super) fn serve(self: Arc<Self>, mut api: ApiBuilder) -> ApiBuilder {
        if !self.verdict.is_other_node {
            api = api.unread_messages(messages::take(&self.lock.directory));
        }
        if let Some(map) = self.map.clone() {
            api = api.shared_store(map);
        }
        api.recovery(self)
    }

    /// Returns the file with the last instances of each service, and whether those that it has now apply.
    pub(super) fn services_file(&self) -> (PathBuf, bool) {
        (self.lock.directory.join(SERVICES), !self.verdict.drops_services)
    }

    pub(super) fn history_file(&self) -> Arc<HistoryFile> {
        Arc::clone(&self.history)
    }

    /// Stores a write of an own key, and then publishes it.
    pub(super) fn write(&self, write: Write) -> Boxed<Written> {
        self.keys.write(write)
    }

    /// Calls `publish`, and adopts the settings if it succeeds. Never waits for the disk.
    pub(super) fn reconfigure<E>(&self, settings: &Settings, publish: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        self.keys.reconfigure(settings, publish)
    }

    /// Stores the shared writes of other participants until the node stops.
    pub(super) async fn keep_stored(self: Arc<Self>) {
        if let Some(map) = &self.map {
            map.keep_stored().await;
        }
    }

    /// Flushes at the start, if a crash would otherwise bring back what no longer applies.
    pub(super) async fn settle(&self) {
        if self.keys.has_overridden() || self.verdict != Verdict::default() {
            self.flush().await;
        }
    }

    /// Stores the latest changes, unless the disk is too slow.
    pub(super) async fn flush(&self) {
        let of_map = async {
            if let Some(map) = &self.map {
                let _ = map.store().await;
            }
        };
        // A failure has been logged.
        if timeout(FLUSH_TIMEOUT, async { tokio::join!(self.keys.flush(), of_map) }).await.is_err() {
            warn!("data_dir has not caught up within {FLUSH_TIMEOUT:?}; the agent does not wait for it");
        }
    }

    /// Stores the direct messages that no listener has read. Returns `false` if any are lost.
    pub(super) async fn store_unread(&self, api: &Api) -> bool {
        let (messages, lock) = (take_unread(api).await, Arc::clone(&self.lock));
        let unread = messages.len();
        if unread == 0 {
            return true;
        }

        let stored = match timeout(FLUSH_TIMEOUT, spawn_blocking(move || messages::store(&lock, messages))).await {
            Ok(Ok(stored)) => stored.map_err(|error| error.to_string()),
            _ => Err(format!("the disk did not answer within {FLUSH_TIMEOUT:?}")),
        };
        match &stored {
            Ok(()) => info!(unread, "stored the direct messages that no listener has read"),
            Err(error) => {
                error!(unread, error, "cannot store the direct messages that no listener has read; they are lost")
            }
        }
        stored.is_ok()
    }

    /// Returns the health of each database.
    fn health(&self) -> Vec<&Health> {
        [self.keys.health()].into_iter().chain(self.map.iter().map(|map| map.health())).collect()
    }

    async fn recover(&self, decision: Decision) -> Result<SetAside, String> {
        let (own, shared) = (self.keys.set_aside(), self.map.as_ref().map(|map| map.lost()).unwrap_or_default());
        let mut is_for_map = !shared.writes.is_empty() || shared.unreadable.is_some();
        if let Decision::Restore { keys: Some(keys) } = &decision {
            let has = |writes: &[Aside], key: &String| writes.iter().any(|it| it.key == *key);
            is_for_map = keys.iter().any(|key| has(&shared.writes, key) || !has(&own, key));
            let unknown = keys.iter().find(|key| !has(&own, key) && !has(&shared.writes, key));
            if let Some(key) = unknown.filter(|_| shared.unreadable.is_none()) {
                return Err(format!("no value of {key:?} is set aside; 'tidings recover' lists those that are"));
            }
        }

        let shared = match self.map.as_ref().filter(|_| is_for_map) {
            Some(map) => map.decide(decision.clone()).await?,
            None => Lost::default(),
        };
        let own = match decision {
            // To give up a file is a decision of its own.
            _ if own.is_empty() || shared.unreadable.is_some() => Vec::new(),
            Decision::Restore { keys } => self.keys.restore(keys.as_ref()).await?,
            Decision::Discard {} => self.keys.discard().await?,
        };
        Ok(listed(own, shared))
    }
}

fn listed(own: Vec<Aside>, shared: Lost) -> SetAside {
    SetAside {
        unreadable: shared.unreadable,
        values: own.into_iter().chain(shared.writes).map(Aside::listed).collect(),
    }
}

impl Recovery for DataDir {
    fn list(&self) -> SetAside {
        listed(self.keys.set_aside(), self.map.as_ref().map(|map| map.lost()).unwrap_or_default())
    }

    fn decide(self: Arc<Self>, decision: Decision) -> Boxed<Result<SetAside, String>> {
        // Once begun, it completes even if the caller hangs up.
        let task = tokio::spawn(async move { self.recover(decision).await });
        Box::pin(async { task.await.map_err(|error| format!("the decision did not complete: {error}"))? })
    }
}

impl Diagnostics for DataDir {
    fn notices(&self) -> Vec<Warning> {
        let mut notices = Vec::from_iter(self.health().into_iter().filter_map(Health::warning));
        notices.extend(set_aside::notices(&self.keys.set_aside(), false));
        notices.extend(self.map.iter().flat_map(|map| map.notices()));
        notices
            .extend(self.doubted_drain.clone().filter(|_| self.cluster.get(MODE_KEY).as_deref() == Some(MAINTENANCE)));
        notices
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        health::metrics(&self.health(), out)
    }
}
