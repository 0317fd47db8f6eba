//! Background tasks of a node that its shutdown waits for: the hooks, and the file of remembered members.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use event_listener::Event;
use futures_lite::future::or;
use tracing::Instrument;

use crate::node::Shared;
use crate::runtime::Runtime;

/// Spawns a task that is dropped when the node begins to leave or to stop. The shutdown does not wait for it.
pub(crate) fn while_running<R: Runtime>(shared: &Arc<Shared>, task: impl Future<Output = ()> + Send + 'static) {
    let span = shared.span.clone();
    let shared = Arc::clone(shared);
    R::spawn(async move { or(or(shared.leaving.wait(), shared.stopping.wait()), task).await }.instrument(span));
}

/// Spawns background tasks and counts those that are running.
#[derive(Debug, Default)]
pub(crate) struct BackgroundTasks {
    running: AtomicUsize,
    ended: Event,
}

impl BackgroundTasks {
    pub(crate) fn spawn<R: Runtime>(shared: &Arc<Shared>, task: impl Future<Output = ()> + Send + 'static) {
        R::spawn(BackgroundTasks::counted(shared, task));
    }

    /// Like [`spawn`](BackgroundTasks::spawn), for a task that may block its thread.
    pub(crate) fn spawn_blocking<R: Runtime>(
        shared: &Arc<Shared>,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        R::spawn_blocking(BackgroundTasks::counted(shared, task))
    }

    fn counted(
        shared: &Arc<Shared>,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        shared.background.running.fetch_add(1, Ordering::SeqCst);
        let guard = TaskGuard(Arc::clone(shared));
        let task = async move {
            let _guard = guard;
            task.await;
        };
        task.instrument(shared.span.clone())
    }

    pub(crate) fn running(&self) -> usize {
        self.running.load(Ordering::SeqCst)
    }

    /// Waits until all background tasks have ended.
    pub(crate) async fn ended(&self) {
        while self.running() > 0 {
            let listener = self.ended.listen();
            if self.running() == 0 {
                return;
            }
            listener.await;
        }
    }
}

/// Counts one background task as running until the guard is dropped, which also happens when the runtime shuts down.
struct TaskGuard(Arc<Shared>);

impl Drop for TaskGuard {
    fn drop(&mut self) {
        let background = &self.0.background;
        background.running.fetch_sub(1, Ordering::SeqCst);
        background.ended.notify(usize::MAX);
    }
}
