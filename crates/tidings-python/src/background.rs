//! The threads of one member: one on which it gossips, and one that talks to Python for it.
//!
//! Gossip never waits for the interpreter. What a program that computes for seconds delays is only what it is told.
//! That, and that the threads end with their member, is why this is no existing bridge between tokio and asyncio.

use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::{io, mem, process};

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use tokio::runtime::Runtime;
use tokio::task::AbortHandle;
use tracing::Dispatch;
use tracing::dispatcher::with_default;

use crate::error::Error;
use crate::log;

type Call = Box<dyn FnOnce(Python<'_>) + Send>;

/// Both threads. They end with `stop`, or when this is dropped.
pub(crate) struct Background {
    runtime: Mutex<Option<Runtime>>,
    messenger: Arc<Messenger>,
    log: Dispatch,
}

impl Background {
    /// Starts both threads. `level` is that of Python's logger.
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

    /// Does something in the caller's thread, without the interpreter's lock.
    pub(crate) fn run<T: Send>(&self, py: Python<'_>, act: impl FnOnce() -> T + Send) -> T {
        py.detach(|| with_default(&self.log, act))
    }

    /// Does `work` on the member's thread. Returns an asyncio future of the running loop, with what `convert` makes of the
    /// result. If that is cancelled, so is the work.
    pub(crate) fn future<'py, T: Send + 'static>(
        &self,
        py: Python<'py>,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
        convert: impl for<'a> FnOnce(Python<'a>, T) -> PyResult<Bound<'a, PyAny>> + Send + 'static,
    ) -> PyResult<Bound<'py, PyAny>> {
        let event_loop = py.import("asyncio")?.call_method0("get_running_loop")?;
        let future = event_loop.call_method0("create_future")?;
        let runtime = locked(&self.runtime);
        let (Some(runtime), Some(calls)) = (&*runtime, self.messenger.calls()) else {
            future.call_method1("set_exception", (PyErr::from(Error::stopped()),))?;
            return Ok(future);
        };
        let mut promise =
            Promise { calls, event_loop: Some(event_loop.unbind()), future: Some(future.clone().unbind()) };
        let task = runtime.spawn(async move {
            let result = work.await;
            promise.keep(move |py| convert(py, result?).map(Bound::unbind));
        });
        future.call_method1("add_done_callback", (Bound::new(py, Cancel(task.abort_handle()))?,))?;
        Ok(future)
    }

    /// Ends both threads soon. What was waited for fails.
    pub(crate) fn stop(&self) {
        if let Some(runtime) = locked(&self.runtime).take() {
            runtime.shutdown_background();
        }
        drop(locked(&self.messenger.calls).take());
    }

    /// The same, and waits until nothing here will use the interpreter again.
    pub(crate) fn end(&self, py: Python<'_>) {
        self.stop();
        if let Some(thread) = locked(&self.messenger.thread).take() {
            // It cannot panic: what it calls are no hooks of a user's.
            let _ = py.detach(|| thread.join());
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

/// The thread that waits for the interpreter, so that the one which gossips need not.
pub(crate) struct Messenger {
    calls: Mutex<Option<mpsc::Sender<Call>>>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Messenger {
    fn start() -> io::Result<Messenger> {
        let (sender, calls) = mpsc::channel::<Call>();
        let thread = thread::Builder::new().name("tidings-python".into()).spawn(move || {
            while let Ok(first) = calls.recv() {
                // At the interpreter's end there is nobody left to tell.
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

    /// Calls Python soon, unless the member was stopped.
    pub(crate) fn call(&self, call: impl FnOnce(Python<'_>) + Send + 'static) {
        if let Some(calls) = self.calls() {
            let _ = calls.send(Box::new(call));
        }
    }
}

/// Settles an asyncio future, even if the work for it is dropped.
struct Promise {
    calls: mpsc::Sender<Call>,
    event_loop: Option<Py<PyAny>>,
    future: Option<Py<PyAny>>,
}

impl Promise {
    fn keep(&mut self, result: impl FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send + 'static) {
        let (Some(event_loop), Some(future)) = (self.event_loop.take(), self.future.take()) else { return };
        let call = move |py: Python<'_>| {
            let (value, error) = match result(py) {
                Ok(value) => (value, None),
                Err(error) => (py.None(), Some(error)),
            };
            // A loop that was closed meanwhile refuses the call, and nobody waits there.
            let _ = wrap_pyfunction!(settle, py)
                .and_then(|settle| event_loop.call_method1(py, "call_soon_threadsafe", (settle, future, value, error)));
        };
        let _ = self.calls.send(Box::new(call));
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.keep(|_| Err(Error::stopped().into()));
    }
}

/// Called by the event loop. By then, the future may have been cancelled.
#[pyfunction]
fn settle(future: &Bound<'_, PyAny>, value: &Bound<'_, PyAny>, error: &Bound<'_, PyAny>) -> PyResult<()> {
    if future.call_method0("done")?.is_truthy()? {
        return Ok(());
    }
    match error.is_none() {
        true => future.call_method1("set_result", (value,)),
        false => future.call_method1("set_exception", (error,)),
    }
    .map(drop)
}

/// What a future calls when it is done, cancelled included.
#[pyclass(frozen)]
struct Cancel(AbortHandle);

#[pymethods]
impl Cancel {
    fn __call__(&self, _future: &Bound<'_, PyAny>) {
        self.0.abort();
    }
}

/// Something with threads, which a fork of the process does not have. There it is neither used nor dropped.
pub(crate) struct Owned<T> {
    process: u32,
    value: Option<T>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Owned<T> {
        Owned { process: process::id(), value: Some(value) }
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        self.value.as_ref().filter(|_| self.process == process::id()).ok_or_else(|| {
            PyRuntimeError::new_err(
                "this cluster was started before the process was forked, and runs only in the parent; start one after \
                 the fork, or use multiprocessing's start method \"spawn\"",
            )
        })
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != process::id() {
            mem::forget(self.value.take());
        }
    }
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
