//! The one thread on which all reloads run.
//!
//! Parsing settings takes much memory, and glibc keeps what a thread has freed for that thread. On tokio's pool, each
//! thread in turn would come to hold as much.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError, mpsc};
use std::{io, thread};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

type Job = Box<dyn FnOnce() + Send>;

/// The thread starts with the first reload.
#[derive(Default)]
pub(crate) struct ReloadThread(Mutex<Option<mpsc::Sender<Job>>>);

impl ReloadThread {
    /// Runs `work`, which may block. It completes even if the future is dropped.
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        let (sender, result) = oneshot::channel();
        let _ = self.jobs()?.send(Box::new(move || _ = sender.send(work())));
        result.await.map_err(|_| io::Error::other("it panicked"))
    }

    fn jobs(&self) -> io::Result<mpsc::Sender<Job>> {
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(jobs) = &*current {
            return Ok(jobs.clone());
        }
        let ((sender, jobs), runtime) = (mpsc::channel::<Job>(), Handle::current());
        thread::Builder::new().name("tidings-reload".into()).spawn(move || {
            let _context = runtime.enter();
            jobs.into_iter().for_each(|job| _ = catch_unwind(AssertUnwindSafe(job)));
        })?;
        Ok(current.insert(sender).clone())
    }
}
