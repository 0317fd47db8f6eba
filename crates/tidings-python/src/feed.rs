//! Exposes Rust streams to Python's iterators.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use futures_lite::stream::Boxed;
use futures_lite::{Stream, StreamExt};
use pyo3::prelude::*;

use crate::background::{Background, locked};
use crate::owned::Owned;

/// A stream item that is converted to a Python object when a reader takes it.
pub(crate) type Item = Box<dyn for<'py> FnOnce(Python<'py>) -> PyResult<Bound<'py, PyAny>> + Send>;

/// A stream that Python reads with `take` and awaits with `ready`, so that an abandoned wait loses no item.
///
/// Readers poll the stream on their own threads. Any number of them can wait at once.
#[pyclass(frozen, generic, module = "tidings._native")]
pub(crate) struct Feed(Owned<Inner>);

struct Inner {
    items: Mutex<Boxed<Item>>,
    has_ended: AtomicBool,
    bell: Arc<Bell>,
    background: Arc<Background>,
}

/// The stream's waker. It notifies all waiting readers that an item may be available.
#[derive(Default)]
struct Bell {
    has_rung: AtomicBool,
    waiting: event_listener::Event,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.has_rung.store(true, Ordering::SeqCst);
        self.waiting.notify(usize::MAX);
    }
}

impl Feed {
    pub(crate) fn new(items: impl Stream<Item = Item> + Send + 'static, background: &Arc<Background>) -> Feed {
        Feed(Owned::new(Inner {
            items: Mutex::new(items.boxed()),
            has_ended: AtomicBool::new(false),
            bell: Arc::default(),
            background: Arc::clone(background),
        }))
    }
}

impl Inner {
    fn take(&self) -> Option<Item> {
        let mut items = locked(&self.items);
        if self.has_ended.load(Ordering::SeqCst) {
            return None;
        }
        let is_stopped = self.background.is_stopped();
        let waker = Waker::from(Arc::clone(&self.bell));
        self.bell.has_rung.store(false, Ordering::SeqCst);
        let item = match items.poll_next(&mut Context::from_waker(&waker)) {
            Poll::Pending if !is_stopped => return None,
            Poll::Pending => None,
            Poll::Ready(item) => item,
        };
        self.has_ended.store(item.is_none(), Ordering::SeqCst);
        // A stream wakes only after `Pending`, so wake the other readers here: more items or the end may follow.
        waker.wake();
        item
    }
}

#[pymethods]
impl Feed {
    /// Returns the next item, or `None` if none is available now.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let inner = self.0.get()?;
        inner.background.run(py, || inner.take()).map(|item| item(py)).transpose()
    }

    /// Returns whether `take` has reached the end of the stream.
    fn has_ended(&self) -> PyResult<bool> {
        Ok(self.0.get()?.has_ended.load(Ordering::SeqCst))
    }

    /// Returns a future that completes when `take` may have a new result.
    fn ready<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let Inner { bell, background, .. } = self.0.get()?;
        let bell = Arc::clone(bell);
        let rung = async move {
            // Register the listener before checking the flag, so that no wake-up is lost in between.
            let ring = bell.waiting.listen();
            if !bell.has_rung.load(Ordering::SeqCst) {
                ring.await;
            }
            Ok(())
        };
        background.future(py, rung, |py, ()| Ok(py.None().into_bound(py)))
    }

    /// Wakes all readers that wait on `ready`.
    fn wake(&self) -> PyResult<()> {
        self.0.get()?.bell.wake_by_ref();
        Ok(())
    }
}
