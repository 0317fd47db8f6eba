//! Runs blocking work away from the tasks that gossip.
//!
//! The runtime's pool is shared with the application, whose jobs may fill it for as long as a database hangs. Work
//! still goes to that pool first, because tokio's paused clock waits only for jobs there. If the pool does not begin
//! the work soon, another thread takes it.

use std::cell::Cell;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak, mpsc};
use std::time::Duration;

use async_broadcast::{Sender, broadcast};

use crate::runtime::Runtime;
use crate::runtime::deadline::within;
use crate::runtime::signal::Signal;

/// How long the pool has to begin a job.
const POOL_PATIENCE: Duration = Duration::from_millis(100);
/// How long a paused clock waits for [`detached`] work.
const STAND_IN_TIME: Duration = Duration::from_secs(1);

thread_local! {
    /// Set by the default of [`Runtime::spawn_pooled`]. Unlike an item of the trait, this needs no forwarding by the
    /// runtimes that wrap another.
    pub(super) static LACKS_POOL: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` on a thread of its own, and returns its result.
pub(crate) async fn blocking<R: Runtime + ?Sized, T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let job = Job::new(work);
    job.spawn::<R>()?;
    job.result().await?
}

/// Like [`blocking`], for a call of the system that is usually quick but may hang, such as a lookup.
///
/// On tokio's pool, such a call would keep the program from exiting. But a paused clock waits only for jobs there, so
/// a job that ends with this future stands in for it.
pub(crate) async fn detached<R: Runtime, T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (_waiting, ended) = mpsc::channel::<()>();
    let _ = R::spawn_pooled(move || _ = ended.recv_timeout(STAND_IN_TIME));
    blocking::<R, _>(work).await
}

/// Runs `work` on the runtime's pool, or on a thread of its own if the pool is full. The caller limits how many such
/// calls are under way.
///
/// # Errors
///
/// Returns an error if `work` panics, or if there is no thread to be had.
pub async fn pooled<R: Runtime, T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let job = Job::new(work);
    let queued = Arc::clone(&job);
    if R::spawn_pooled(move || queued.run()).is_err() || !job.begins_soon::<R>().await {
        job.spawn::<R>()?;
    }
    job.result().await
}

/// Runs frequent jobs in turn: on the runtime's pool, or on one lasting thread if that pool is full or missing.
#[derive(Default)]
pub(crate) struct Worker {
    /// Alive while the pool has yet to reach the last job that it was given.
    queued: Weak<()>,
    lacks_pool: bool,
    /// The thread starts when it is first needed, and ends when this is dropped.
    thread: Option<Sender<Arc<Job<()>>>>,
}

impl Worker {
    pub(crate) async fn run<R: Runtime>(&mut self, work: impl FnOnce() + Send + 'static) {
        let job = Job::new(work);
        let has_begun = self.give_to_pool::<R>(&job) && job.begins_soon::<R>().await;
        if !has_begun && self.give_to_thread::<R>(&job).await.is_none() {
            // There is no thread to be had. Never running the job would be worse than a delay.
            job.run();
        }
        job.ended.wait().await;
    }

    fn give_to_pool<R: Runtime>(&mut self, job: &Arc<Job<()>>) -> bool {
        if self.lacks_pool || self.queued.strong_count() > 0 {
            return false;
        }
        let (job, ticket) = (Arc::clone(job), Arc::new(()));
        self.queued = Arc::downgrade(&ticket);

        LACKS_POOL.set(false);
        let spawned = R::spawn_pooled(move || {
            drop(ticket);
            job.run();
        });
        self.lacks_pool = LACKS_POOL.get();
        spawned.is_ok()
    }

    async fn give_to_thread<R: Runtime>(&mut self, job: &Arc<Job<()>>) -> Option<()> {
        if self.thread.as_ref().is_none_or(Sender::is_closed) {
            let (sender, mut jobs) = broadcast::<Arc<Job<()>>>(1);
            let serve = async move {
                while let Ok(job) = jobs.recv().await {
                    job.run();
                }
            };
            self.thread = R::spawn_blocking(serve).ok().map(|()| sender);
        }
        self.thread.as_ref()?.broadcast(Arc::clone(job)).await.ok().map(drop)
    }
}

/// Work that is done by the first thread that gets to it.
struct Job<T> {
    work: Mutex<Option<Box<dyn FnOnce() -> T + Send>>>,
    result: Mutex<Option<T>>,
    ended: Signal,
}

impl<T: Send + 'static> Job<T> {
    fn new(work: impl FnOnce() -> T + Send + 'static) -> Arc<Job<T>> {
        Arc::new(Job { work: Mutex::new(Some(Box::new(work))), result: Mutex::new(None), ended: Signal::default() })
    }

    fn run(&self) {
        let Some(work) = self.work.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
        let _ending = RaiseOnDrop(&self.ended);
        let result = work();
        *self.result.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
    }

    fn spawn<R: Runtime + ?Sized>(self: &Arc<Self>) -> io::Result<()> {
        let job = Arc::clone(self);
        R::spawn_blocking(async move { job.run() })
    }

    async fn begins_soon<R: Runtime>(&self) -> bool {
        within::<R, _>(POOL_PATIENCE, self.ended.wait()).await;
        self.work.lock().unwrap_or_else(PoisonError::into_inner).is_none()
    }

    async fn result(&self) -> io::Result<T> {
        self.ended.wait().await;
        let result = self.result.lock().unwrap_or_else(PoisonError::into_inner).take();
        result.ok_or_else(|| io::Error::other("the blocking task panicked"))
    }
}

/// Signals that the work has ended, even if it panicked.
struct RaiseOnDrop<'a>(&'a Signal);

impl Drop for RaiseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.raise();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::thread;

    use super::*;
    use crate::runtime::mock::MockRuntime;

    #[test]
    fn runtime_without_a_pool_gets_one_lasting_thread() {
        let mut worker = Worker::default();
        let (sender, threads) = mpsc::channel();
        for sender in vec![sender; 5] {
            smol::block_on(worker.run::<MockRuntime>(move || sender.send(thread::current().id()).unwrap()));
        }

        let after_the_first: HashSet<_> = threads.iter().skip(1).collect();
        assert!(after_the_first.len() == 1 && !after_the_first.contains(&thread::current().id()));
    }
}
