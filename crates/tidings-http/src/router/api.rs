//! State that the request handlers share.

use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use futures_lite::future::Boxed;
use serde::Deserialize;
use tidings_driver::AnyCluster;
use tidings_services::internal::history::History;
use tidings_services::internal::registry::{Publisher, Registrations, offers_of_key};
use tidings_services::internal::{Catalogue, now_ms};
use tidings_tokio::{Lifetime, SharedMap};
use tokio::time::Instant;

use super::access::Access;
use super::diagnostics::Diagnostics;
use super::events::EventLog;
use super::groups::GroupCache;
use super::inbox::Inbox;
use super::large::LargeAnswers;
use super::problem::Problem;
use super::runtime::NodeRuntime;
use super::set_aside::Recovery;
use super::shared_store::SharedStore;
use super::views::Views;
use super::writer::KeyWriter;
use crate::Metrics;

/// The application's callback for `POST /v1/leave`.
pub(super) type OnLeave = Box<dyn Fn() + Send + Sync>;
/// The application's callback for `POST /v1/reload`.
pub(super) type OnReload = Box<dyn Fn(ReloadRequest) -> Boxed<Result<serde_json::Value, String>> + Send + Sync>;

/// The parameters of `POST /v1/reload`.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReloadRequest {
    /// Whether to take credentials that cut off live members.
    pub force: bool,
    /// Whether to apply the agent's settings too.
    pub settings: bool,
}

/// The handlers' shared state for one node. Dropping the last clone releases its handle to the node.
#[derive(Clone)]
pub(crate) struct ClusterApi(pub(super) Arc<Inner>);

pub(crate) struct Inner {
    pub(crate) cluster: AnyCluster,
    pub(crate) runtime: NodeRuntime,
    pub(crate) started: Instant,
    pub(crate) events: Arc<EventLog>,
    pub(crate) max_streams: usize,
    pub(crate) metrics: Metrics,
    pub(super) diagnostics: Vec<Arc<dyn Diagnostics>>,
    pub(crate) large: LargeAnswers,
    pub(crate) views: Views,
    pub(super) groups: Arc<GroupCache>,
    /// `None` unless the builder has asked for services.
    pub(super) catalogue: Option<Catalogue>,
    /// `None` unless the builder has asked for it.
    pub(super) history: Option<History>,
    /// `None` if the service reads its messages itself.
    pub(super) inbox: Option<Inbox>,
    /// `None` unless this node derives keys from its instances and drains.
    pub(super) registrations: Option<Arc<Registrations>>,
    /// The program's registry, once this API has written to it. It ends the leases, so it must outlast the program's offers.
    pub(super) offers: OnceLock<Arc<Publisher>>,
    pub(super) writer: Option<Arc<dyn KeyWriter>>,
    pub(super) recovery: Option<Arc<dyn Recovery>>,
    pub(super) shared_map: Option<SharedMap>,
    pub(super) shared_store: Option<Arc<dyn SharedStore>>,
    pub(super) access: Access,
    pub(super) on_reload: Option<OnReload>,
    pub(super) on_leave: Option<OnLeave>,
    pub(super) leaving: AtomicBool,
}

impl ClusterApi {
    pub(super) async fn set_key(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, Problem> {
        match &self.writer {
            Some(writer) => writer.set(key, value, lifetime).await,
            None => Ok(match self.registry_of(key) {
                Some(registry) => registry.set(key, value, lifetime)?,
                None => self.cluster.set_with(key, value, lifetime)?,
            }),
        }
    }

    pub(super) async fn delete_key(&self, key: &str) -> Result<Option<u64>, Problem> {
        match &self.writer {
            Some(writer) => writer.delete(key).await,
            None => Ok(match self.registry_of(key) {
                Some(registry) => registry.delete(key)?,
                None => self.cluster.delete(key)?,
            }),
        }
    }

    /// Returns the program's registry, if `key` belongs to a service that it offers.
    fn registry_of(&self, key: &str) -> Option<&Registrations> {
        let offers = offers_of_key(&self.cluster, key)?;
        Some(self.offers.get_or_init(|| offers).registrations())
    }

    /// Makes the API reject key writes and fail health checks from now on.
    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Ordering::SeqCst);
        if let Some(catalogue) = &self.catalogue {
            catalogue.set_leaving();
        }
        if let Some(history) = &self.history {
            history.record().stop(now_ms());
        }
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.was_told_to_leave() || !self.cluster.is_running()
    }

    pub(super) fn was_told_to_leave(&self) -> bool {
        self.leaving.load(Ordering::SeqCst)
    }

    /// Marks the node as leaving and calls the `on_leave` callback. Returns `false` if there is no callback.
    pub(crate) fn ask_to_leave(&self) -> bool {
        let Some(leave) = &self.on_leave else { return false };
        self.set_leaving();
        leave();
        true
    }
}

impl Deref for ClusterApi {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}
