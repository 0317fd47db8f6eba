//! State that the request handlers share.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_lite::future::Boxed;
use tidings_tokio::Cluster;
use tokio::time::Instant;

use super::access::Access;
use super::events::EventLog;
use super::large::LargeAnswers;
use super::mount::ApiBuilder;
use super::runtime::NodeRuntime;
use super::views::Views;
use crate::Metrics;

/// The owner's handler of `POST /v1/leave`.
pub(super) type OnLeave = Box<dyn Fn() + Send + Sync>;
/// The owner's handler of `POST /v1/reload`.
pub(super) type OnReload = Box<dyn Fn(bool) -> Boxed<Result<(), String>> + Send + Sync>;

/// One node behind the API. Clones are the same; the last one that is dropped lets the node go.
#[derive(Clone)]
pub(crate) struct ClusterApi(Arc<Inner>);

pub(crate) struct Inner {
    /// Its type names tokio, whichever runtime it has.
    pub(crate) cluster: Cluster,
    pub(crate) runtime: NodeRuntime,
    pub(crate) started: Instant,
    pub(crate) events: Arc<EventLog>,
    pub(crate) max_streams: usize,
    pub(crate) metrics: Metrics,
    pub(crate) large: LargeAnswers,
    pub(crate) views: Views,
    pub(super) access: Access,
    pub(super) is_writable: bool,
    pub(super) on_reload: Option<OnReload>,
    on_leave: Option<OnLeave>,
    leaving: AtomicBool,
}

impl ClusterApi {
    /// Call it on the runtime.
    pub(super) fn new(builder: ApiBuilder) -> ClusterApi {
        let ApiBuilder { cluster, runtime, metrics, access, is_writable, max_streams, on_leave, on_reload } = builder;
        ClusterApi(Arc::new(Inner {
            started: Instant::now(),
            events: EventLog::follow(&cluster),
            max_streams,
            metrics,
            large: LargeAnswers::default(),
            views: Views::new(access.token().cloned()),
            access,
            is_writable,
            on_reload,
            on_leave,
            leaving: AtomicBool::new(false),
            cluster,
            runtime,
        }))
    }

    /// From now on the node takes no writes and is not healthy.
    pub(crate) fn set_leaving(&self) {
        self.leaving.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.was_told_to_leave() || !self.cluster.is_running()
    }

    pub(super) fn was_told_to_leave(&self) -> bool {
        self.leaving.load(Ordering::SeqCst)
    }

    /// Asks the node's owner to end it. Returns false if the owner takes no such requests.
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
