//! A node's two threads: one gossips, and the other calls into Python.
//!
//! Gossip never waits for the GIL, so a CPU-bound program only delays its own notifications. Existing bridges between
//! tokio and asyncio are not used because gossip must stay independent, and the threads must end with their node.

use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::{io, mem};

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyType;
use tokio::runtime::{Handle, Runtime};
use tokio::task::AbortHandle;
use tracing::Dispatch;
use tracing::dispatcher::with_default;

use crate::error::Error;
use crate::owned::Owned;
use crate::{condition, log};

type Call = Box<dyn FnOnce(Python<'_>) + Send>;

/// The messenger threads of stopped nodes. They may still be inside a call, even if their node is gone.
static ENDING: Mutex<Vec<Owned<JoinHandle<()>>>> = Mutex::new(Vec::new());

/// Waits until no stopped node uses the interpreter. Python ends a thread that takes the GIL during finalization by
/// unwinding it, and the thread would then release Python objects without the GIL.
#[pyfunction]
pub(crate) fn join_threads(py: Python<'_>) {
    condition::close_all(py);

    let ending = mem::take(&mut *locked(&ENDING));
    py.detach(|| {
        for thread in ending.into_iter().filter_map(Owned::into_inner) {
            // Ignore the result: exceptions from Python code do not panic this thread.
            let _ = thread.join();
        }
    });
}

/// Owns a node's gossip thread and messenger thread. Both end on `stop` or on drop.
pub(crate) struct Background {
    runtime: Mutex<Option<Runtime>>,
    messenger: Arc<Messenger>,
    log: Dispatch,
}

impl Background {
    /// Starts both threads. `level` is the level of the Python logger.
    pub(crate) fn start(level: u8) -> io::Result<Background> {
        let messenger = Arc::new(Messenger::start()?);
        let log = log::to_python(&messenger, level);
        let of_thread = log.clone();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("tidings")
            .on_thread_start(move || mem::forget(tracing::dispatcher::set_default(&of_thread)))
            .enable_all()
            .build()?;
        Ok(Background { runtime: Mutex::new(Some(runtime)), messenger, log })
    }

    /// Returns the gossip thread's runtime, unless it has stopped. It is a clone, because a caller that kept the mutex
    /// could call Python, which may switch to a thread that needs the mutex.
    pub(crate) fn runtime(&self) -> Option<Handle> {
        locked(&self.runtime).as_ref().map(|runtime| runtime.handle().clone())
    }

    /// Runs `act` on the calling thread with the GIL released and the node's logger installed.
    pub(crate) fn run<T: Send>(&self, py: Python<'_>, act: impl FnOnce() -> T + Send) -> T {
        py.detach(|| with_default(&self.log, act))
    }

    /// Like [`run`](Background::run), for an `act` that spawns tasks on the gossip thread.
    pub(crate) fn enter<T: Send>(&self, py: Python<'_>, act: impl FnOnce() -> T + Send) -> Result<T, Error> {
        let runtime = self.runtime().ok_or_else(Error::stopped)?;
        Ok(self.run(py, || {
            let _context = runtime.enter();
            act()
        }))
    }

    /// Spawns `work` on the gossip thread, and returns a `concurrent.futures.Future` of its result, mapped by
    /// `convert`. Cancelling the future aborts the work.
    pub(crate) fn future<'py, T: Send + 'static>(
        &self,
        py: Python<'py>,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
        convert: impl for<'a> FnOnce(Python<'a>, T) -> PyResult<Bound<'a, PyAny>> + Send + 'static,
    ) -> PyResult<Bound<'py, PyAny>> {
        static FUTURE: PyOnceLock<Py<PyType>> = PyOnceLock::new();
        let future = FUTURE.import(py, "tidings._future", "ThreadFuture")?.call0()?;
        let (Some(runtime), Some(calls)) = (self.runtime(), self.messenger.calls()) else {
            future.call_method1("set_exception", (PyErr::from(Error::stopped()),))?;
            return Ok(future);
        };
        let mut promise = Promise { calls, future: Some(future.clone().unbind()) };
        let task = runtime.spawn(async move {
            let result = work.await;
            promise.keep(move |py| convert(py, result?).map(Bound::unbind));
        });
        future.call_method1("add_done_callback", (Cancel(Owned::new(task.abort_handle())),))?;
        Ok(future)
    }

    /// Signals both threads to end, without waiting. Pending futures fail with `StoppedError`.
    pub(crate) fn stop(&self) {
        if let Some(runtime) = locked(&self.runtime).take() {
            runtime.shutdown_background();
        }
        drop(locked(&self.messenger.calls).take());
        if let Some(thread) = locked(&self.messenger.thread).take() {
            let mut ending = locked(&ENDING);
            ending.retain(|thread| thread.get().is_ok_and(|thread| !thread.is_finished()));
            ending.push(Owned::new(thread));
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        locked(&self.runtime).is_none()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The thread that acquires the GIL to call Python, so that the gossip thread never has to.
pub(crate) struct Messenger {
    calls: Mutex<Option<mpsc::Sender<Call>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Messenger {
    fn start() -> io::Result<Messenger> {
        let (sender, calls) = mpsc::channel::<Call>();
        let thread = thread::Builder::new().name("tidings-python".into()).spawn(move || {
            while let Ok(first) = calls.recv() {
                // Attaching fails during interpreter shutdown, when the calls no longer matter.
                let _ = Python::try_attach(|py| {
                    first(py);
                    calls.try_iter().take(100).for_each(|call| call(py));
                });
            }
        })?;
        Ok(Messenger { calls: Mutex::new(Some(sender)), thread: Mutex::new(Some(thread)) })
    }

    fn calls(&self) -> Option<mpsc::Sender<Call>> {
        locked(&self.calls).clone()
    }

    /// Queues `call` for the messenger thread. Does nothing if the node has stopped.
    pub(crate) fn call(&self, call: impl FnOnce(Python<'_>) + Send + 'static) {
        if let Some(calls) = self.calls() {
            let _ = calls.send(Box::new(call));
        }
    }
}

/// Completes a Python future, with `StoppedError` if the work is dropped first.
struct Promise {
    calls: mpsc::Sender<Call>,
    future: Option<Py<PyAny>>,
}

impl Promise {
    fn keep(&mut self, result: impl FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send + 'static) {
        let Some(future) = self.future.take() else { return };
        let call = move |py: Python<'_>| {
            // A cancelled future rejects both calls, which is harmless.
            let _ = match result(py) {
                Ok(value) => future.call_method1(py, "set_result", (value,)),
                Err(error) => future.call_method1(py, "set_exception", (error,)),
            };
        };
        let _ = self.calls.send(Box::new(call));
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.keep(|_| Err(Error::stopped().into()));
    }
}

/// A Python future's done callback. It aborts the Rust task, which matters if the future was cancelled.
#[pyclass(frozen)]
struct Cancel(Owned<AbortHandle>);

#[pymethods]
impl Cancel {
    fn __call__(&self, _future: &Bound<'_, PyAny>) {
        if let Ok(task) = self.0.get() {
            task.abort();
        }
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
