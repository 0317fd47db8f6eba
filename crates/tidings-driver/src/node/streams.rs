//! What every node has for streams between members. The rest comes with the first `listen` or `connect`, so a program that calls
//! neither does not link it.

use std::any::Any;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::SystemTime;

use event_listener::Event;
use tidings_core::NodeId;
use tidings_core::internal::streams::{StreamAnswer, StreamRequest};
use tracing::Instrument;

use crate::encryption::Credential;
use crate::error::failure::Failure;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::transport::connection::Secured;

type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Connects to a member on the node's runtime, and runs the handshakes.
pub(crate) type DialMember = fn(Arc<Shared>, NodeId) -> Boxed<Result<Secured, Failure>>;

/// A place in a listener's backlog. Calling it puts a connection there.
pub(crate) type Place = Box<dyn FnOnce(Secured, Credential) -> Result<(), Failure> + Send>;

/// The listeners of a node.
pub(crate) trait Listeners: Any + Send + Sync {
    /// Returns a place for the requested stream, or the refusal.
    fn reserve(self: Arc<Self>, shared: &Arc<Shared>, request: StreamRequest) -> Result<Place, StreamAnswer>;
}

pub(crate) struct StreamHooks {
    /// `None`: the default.
    pub(crate) max_streams: Option<usize>,
    pub(crate) dial: DialMember,
    pub(crate) wall_clock: fn() -> SystemTime,
    pub(crate) listeners: OnceLock<Arc<dyn Listeners>>,
    /// Notified when a member may have ended, or a key or CA was removed.
    pub(crate) doubt: Event,
    /// The tasks that wait to be spawned. `None`: the node has stopped.
    tasks: Mutex<Option<Vec<Boxed<()>>>>,
    queued: Event,
}

impl StreamHooks {
    pub(crate) fn new(max_streams: Option<usize>, dial: DialMember, wall_clock: fn() -> SystemTime) -> StreamHooks {
        StreamHooks {
            max_streams,
            dial,
            wall_clock,
            listeners: OnceLock::new(),
            doubt: Event::new(),
            tasks: Mutex::new(Some(Vec::new())),
            queued: Event::new(),
        }
    }

    /// See [`Listeners::reserve`].
    pub(crate) fn reserve(&self, shared: &Arc<Shared>, request: StreamRequest) -> Result<Place, StreamAnswer> {
        Arc::clone(self.listeners.get().ok_or(StreamAnswer::NotListening)?).reserve(shared, request)
    }

    /// Has the node's task spawn `task`, because a handle may be used outside the runtime. Drops it if the node has stopped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(tasks) = &mut *self.tasks() {
            tasks.push(Box::pin(task));
        }
        self.queued.notify(1);
    }

    /// Spawns the queued tasks, for ever.
    pub(crate) async fn spawn_queued<R: Runtime>(&self) {
        loop {
            let queued = self.queued.listen();
            let tasks = self.tasks().as_mut().map(std::mem::take);
            for task in tasks.into_iter().flatten() {
                R::spawn(task.in_current_span());
            }
            queued.await;
        }
    }

    /// Drops the queued tasks, and all later ones.
    pub(super) fn stop(&self) {
        let tasks = self.tasks().take();
        drop(tasks);
    }

    fn tasks(&self) -> MutexGuard<'_, Option<Vec<Boxed<()>>>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
