//! State that the request handlers share.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_lite::future::Boxed;
use tidings_services::internal::history::History;
use tidings_services::internal::{Catalogue, now_ms};
use tidings_tokio::{Cluster, SharedMap};
use tokio::time::Instant;

use super::ReloadRequest;
use super::access::Access;
use super::diagnostics::Diagnostics;
use super::events::EventLog;
use super::groups::GroupCache;
use super::large::LargeAnswers;
use super::messages::Inbox;
use super::mount::ApiBuilder;
use super::runtime::NodeRuntime;
use super::shared::{StaleObstacle, StoreShared};
use super::views::Views;
use super::writer::SharedWriter;
use crate::Metrics;

/// The application's callback for `POST /v1/leave`.
pub(super) type OnLeave = Box<dyn Fn() + Send + Sync>;
/// The application's callback for `POST /v1/reload`.
pub(super) type OnReload = Box<dyn Fn(ReloadRequest) -> Boxed<Result<serde_json::Value, String>> + Send + Sync>;

/// The handlers' shared state for one node. Dropping the last clone releases its handle to the node.
#[derive(Clone)]
pub(crate) struct ClusterApi(Arc<Inner>);

pub(crate) struct Inner {
    /// The node, retyped to tokio whatever its actual runtime, so that the handlers are not generic.
    pub(crate) cluster: Cluster,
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
    pub(super) writer: Option<SharedWriter>,
    pub(super) shared_map: Option<SharedMap>,
    pub(super) store_shared: Option<StoreShared>,
    pub(super) stale_obstacle: Option<StaleObstacle>,
    pub(super) access: Access,
    pub(super) is_writable: bool,
    pub(super) on_reload: Option<OnReload>,
    on_leave: Option<OnLeave>,
    leaving: AtomicBool,
}

impl ClusterApi {
    /// Builds the state and spawns its tasks. Must be called within a tokio runtime.
    pub(super) fn new(mut builder: ApiBuilder) -> ClusterApi {
        let catalogue = builder.service_hold.map(|hold| Catalogue::start(&builder.cluster, hold));
        if let Some(catalogue) = &catalogue {
            builder = builder.diagnostics(Arc::new(catalogue.clone()));
        }
        let history = builder.history.take().map(|stored| {
            History::start(&builder.cluster, catalogue.clone(), async { stored.await.unwrap_or_default() })
        });
        if let Some(history) = &history {
            builder = builder.diagnostics(Arc::new(history.clone()));
        }

        let ApiBuilder {
            cluster,
            runtime,
            metrics,
            access,
            is_writable,
            max_streams,
            diagnostics,
            service_hold: _,
            history: _,
            on_leave,
            on_reload,
            receives_messages,
            writer,
            shared_map,
            store_shared,
            stale_obstacle,
        } = builder;
        let inbox = if receives_messages { Some(Inbox::start(&cluster)) } else { None };
        ClusterApi(Arc::new(Inner {
            started: Instant::now(),
            events: EventLog::follow(&cluster),
            max_streams,
            metrics,
            diagnostics,
            large: LargeAnswers::default(),
            views: Views::default(),
            groups: GroupCache::start(),
            catalogue,
            history,
            inbox,
            writer,
            shared_map,
            store_shared,
            stale_obstacle,
            access,
            is_writable,
            on_reload,
            on_leave,
            leaving: AtomicBool::new(false),
            cluster,
            runtime,
        }))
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
