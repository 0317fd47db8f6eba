//! Runs blocking work away from the tasks that gossip.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use crate::runtime::Runtime;
use crate::runtime::signal::Signal;

/// Runs `work` on a thread that may block, and returns its result.
pub(crate) async fn blocking<R: Runtime + ?Sized, T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    run_with(|run| R::spawn_blocking(async { run() }), work).await
}

/// Like [`blocking`], on the runtime's pool of threads.
pub(crate) async fn pooled<R: Runtime, T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    run_with(|run| R::spawn_pooled(run), work).await
}

async fn run_with<T: Send + 'static>(
    spawn: fn(Box<dyn FnOnce() + Send>) -> io::Result<()>,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let done = Arc::new(Done { result: Mutex::new(None), ended: Signal::default() });
    let ending = Ending(Arc::clone(&done));
    let run = move || {
        let result = work();
        *ending.0.result.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
    };
    spawn(Box::new(run))?;
    done.ended.wait().await;
    let result = done.result.lock().unwrap_or_else(PoisonError::into_inner).take();
    result.unwrap_or_else(|| Err(io::Error::other("the blocking task panicked")))
}

struct Done<T> {
    result: Mutex<Option<io::Result<T>>>,
    ended: Signal,
}

/// Signals that the work has ended, even if it panicked.
struct Ending<T>(Arc<Done<T>>);

impl<T> Drop for Ending<T> {
    fn drop(&mut self) {
        self.0.ended.raise();
    }
}
