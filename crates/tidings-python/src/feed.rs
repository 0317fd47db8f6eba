//! What arrives over time, for Python's iterators.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use futures_lite::stream::Boxed;
use futures_lite::{Stream, StreamExt};
use pyo3::prelude::*;

use crate::background::{Background, locked};
use crate::owned::Owned;

/// An item that becomes a Python object when it is taken.
pub(crate) type Item = Box<dyn for<'py> FnOnce(Python<'py>) -> PyResult<Bound<'py, PyAny>> + Send>;

/// Python first takes what is there, and waits if that is nothing. So nothing is lost if it gives up waiting.
///
/// Only readers poll the stream, on their own threads. Any number of them can wait at once.
#[pyclass(frozen, generic, module = "tidings._native")]
pub(crate) struct Feed(Owned<Inner>);

struct Inner {
    items: Mutex<Boxed<Item>>,
    has_ended: AtomicBool,
    bell: Arc<Bell>,
    background: Arc<Background>,
}

/// Tells waiting readers that the stream may have an item.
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
        // The stream rings only after it was pending, and other readers have to learn of a further item or the end.
        waker.wake();
        item
    }
}

#[pymethods]
impl Feed {
    /// The next item; `None` if there is none now.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let inner = self.0.get()?;
        inner.background.run(py, || inner.take()).map(|item| item(py)).transpose()
    }

    /// Whether `take` has found that there will be no more items.
    fn has_ended(&self) -> PyResult<bool> {
        Ok(self.0.get()?.has_ended.load(Ordering::SeqCst))
    }

    /// A future that is done when another `take` is worth a try.
    fn ready<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let Inner { bell, background, .. } = self.0.get()?;
        let bell = Arc::clone(bell);
        let rung = async move {
            // Listening begins before looking, so that no ring falls between.
            let ring = bell.waiting.listen();
            if !bell.has_rung.load(Ordering::SeqCst) {
                ring.await;
            }
            Ok(())
        };
        background.future(py, rung, |py, ()| Ok(py.None().into_bound(py)))
    }

    /// Ends the current waits.
    fn wake(&self) -> PyResult<()> {
        self.0.get()?.bell.wake_by_ref();
        Ok(())
    }
}
