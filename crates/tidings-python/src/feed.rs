//! What arrives over time, for Python's async iterators.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use futures_lite::future::poll_fn;
use futures_lite::{Stream, StreamExt};
use pyo3::prelude::*;
use pyo3::types::PyBool;
use tidings_tokio::{Event, Lagged, Subscription};

use crate::background::{Background, Owned, locked};
use crate::convert::{self, Zero};
use crate::error::Error;

/// An item that becomes a Python object when it is taken.
pub(crate) type Item = Box<dyn for<'py> FnOnce(Python<'py>) -> PyResult<Bound<'py, PyAny>> + Send>;

pub(crate) trait Source: Send + 'static {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Item>>;

    /// The next item, if it is there already. It leaves alone who waits.
    fn waiting(&mut self) -> Option<Item> {
        None
    }
}

impl<S: Stream<Item = Item> + Send + Unpin + 'static> Source for S {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Item>> {
        self.poll_next(context)
    }
}

/// Events with the clock that their times are of.
pub(crate) struct Events(pub(crate) Subscription, pub(crate) Zero);

impl Events {
    fn item(&self, event: Result<Event, Lagged>) -> Item {
        let zero = self.1;
        Box::new(move |py| convert::event(py, zero, &event.map_err(Error::lagged)?))
    }
}

impl Source for Events {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Item>> {
        Pin::new(&mut self.0).poll_next(context).map(|event| Some(self.item(event?)))
    }

    fn waiting(&mut self) -> Option<Item> {
        let event = self.0.try_next()?;
        Some(self.item(event))
    }
}

/// Python first takes what is there, and waits if that is nothing. So nothing is lost if it gives up waiting.
#[pyclass(frozen, generic, module = "tidings._native")]
pub(crate) struct Feed(Owned<Inner>);

struct Inner {
    queue: Arc<Mutex<Queue>>,
    background: Arc<Background>,
}

struct Queue {
    source: Box<dyn Source>,
    next: Option<Item>,
    ended: bool,
}

impl Queue {
    /// Ready when there is an item to take, or with `false` when there will be none.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        if self.next.is_none() && !self.ended {
            match self.source.poll(context) {
                Poll::Ready(item) => (self.ended, self.next) = (item.is_none(), item),
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(self.next.is_some())
    }
}

impl Feed {
    pub(crate) fn new(source: impl Source, background: &Arc<Background>) -> Feed {
        let queue = Arc::new(Mutex::new(Queue { source: Box::new(source), next: None, ended: false }));
        Feed(Owned::new(Inner { queue, background: Arc::clone(background) }))
    }
}

#[pymethods]
impl Feed {
    /// The next item; `None` if there is none yet.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let Inner { queue, background } = self.0.get()?;
        let item = background.run(py, || {
            let mut queue = locked(queue);
            if background.is_stopped() {
                // Nobody waits any more, and what had arrived is still there.
                let _ = queue.poll(&mut Context::from_waker(Waker::noop()));
            }
            let next = queue.next.take();
            next.or_else(|| queue.source.waiting())
        });
        item.map(|item| item(py)).transpose()
    }

    /// A future: whether there is something to take, and not the end.
    fn ready<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let Inner { queue, background } = self.0.get()?;
        let queue = Arc::clone(queue);
        let ready = poll_fn(move |context| locked(&queue).poll(context));
        background.future(py, async { Ok(ready.await) }, |py, more| Ok(PyBool::new(py, more).to_owned().into_any()))
    }
}
