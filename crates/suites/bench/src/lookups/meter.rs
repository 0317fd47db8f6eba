//! Tells apart the processor time of nodes that share a thread.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cpu_time::ThreadTime;
use tidings_driver::{Runtime, Sleep};
use tidings_tokio::Tokio;

tokio::task_local! {
    static METER: Meter;
}

/// What some tasks have cost.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Their processor time, including their work on the pool of threads.
    pub cpu: Duration,
    /// How often they ran.
    pub polls: u64,
}

#[derive(Clone, Default)]
pub(super) struct Meter(Arc<Mutex<Usage>>);

impl Meter {
    /// Runs `task`, and charges this meter for it and for all that it spawns through [`Metered`].
    pub(super) fn run<F: Future>(self, task: F) -> impl Future<Output = F::Output> {
        let mut task = Box::pin(METER.scope(self.clone(), task));
        poll_fn(move |context| self.charge(|| task.as_mut().poll(context)))
    }

    /// Runs `work`, and charges this meter for what it spawns.
    pub(super) fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        METER.sync_scope(self.clone(), work)
    }

    /// Returns the usage since the last call.
    pub(super) fn take(&self) -> Usage {
        std::mem::take(&mut self.lock())
    }

    fn charge<T>(&self, work: impl FnOnce() -> T) -> T {
        let began = ThreadTime::now();
        let result = work();
        let cpu = began.elapsed();

        let mut usage = self.lock();
        usage.cpu += cpu;
        usage.polls += 1;
        result
    }

    fn lock(&self) -> MutexGuard<'_, Usage> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// tokio without sockets. New tasks inherit the meter of the task that spawns them, which must have one.
pub(super) struct Metered;

impl Runtime for Metered {
    type Listener = ();
    type Stream = tidings_tokio::Stream;

    async fn bind(_: SocketAddr) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn local_addr((): &()) -> io::Result<SocketAddr> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn accept((): &()) -> io::Result<(Self::Stream, SocketAddr)> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(_: SocketAddr) -> io::Result<Self::Stream> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok(vec![SocketAddr::new(host.parse().map_err(io::Error::other)?, port)])
    }

    async fn sleep_until(deadline: Instant) {
        Tokio::sleep_until(deadline).await;
    }

    fn timer() -> impl Fn(Instant) -> Sleep + Send + Sync + 'static {
        Tokio::timer()
    }

    fn now() -> Instant {
        Tokio::now()
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        Tokio::spawn(METER.get().run(task));
    }

    fn spawn_pooled(work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let meter = METER.get();
        Tokio::spawn_pooled(move || meter.charge(work))
    }
}
