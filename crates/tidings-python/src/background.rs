//! The threads of one member: one on which it gossips, and one that talks to Python for it.
//!
//! Gossip never waits for the interpreter. What a program that computes for seconds delays is only what it is told.
//! That, and that the threads end with their member, is why this is no existing bridge between tokio and asyncio.

use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};
use std::{io, mem};

use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyType;
use tokio::runtime::Runtime;
use tokio::task::AbortHandle;
use tracing::Dispatch;
use tracing::dispatcher::with_default;

use crate::error::Error;
use crate::log;
use crate::owned::Owned;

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

    /// Does `work` on the member's thread. Returns a `concurrent.futures.Future`, with what `convert` makes of the result. If
    /// that is cancelled, so is the work.
    pub(crate) fn future<'py, T: Send + 'static>(
        &self,
        py: Python<'py>,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
        convert: impl for<'a> FnOnce(Python<'a>, T) -> PyResult<Bound<'a, PyAny>> + Send + 'static,
    ) -> PyResult<Bound<'py, PyAny>> {
        static FUTURE: PyOnceLock<Py<PyType>> = PyOnceLock::new();
        let future = FUTURE.import(py, "concurrent.futures", "Future")?.call0()?;
        // No lock is held while Python runs: it may switch to a thread that waits for that lock.
        let runtime = locked(&self.runtime).as_ref().map(|runtime| runtime.handle().clone());
        let (Some(runtime), Some(calls)) = (runtime, self.messenger.calls()) else {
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
        let thread = locked(&self.messenger.thread).take();
        if let Some(thread) = thread {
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

/// Settles a future of Python's, even if the work for it is dropped.
struct Promise {
    calls: mpsc::Sender<Call>,
    future: Option<Py<PyAny>>,
}

impl Promise {
    fn keep(&mut self, result: impl FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send + 'static) {
        let Some(future) = self.future.take() else { return };
        let call = move |py: Python<'_>| {
            // A future that was cancelled meanwhile refuses both, and nobody waits for it.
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

/// What a future calls when it is done, cancelled included.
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
