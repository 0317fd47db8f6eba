//! The native half of an offer, and the drain of all offers on SIGTERM.

use std::sync::{Arc, Mutex, Weak, mpsc};

use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use tidings_services::internal::abandon;

use crate::background::{Background, locked};
use crate::error::Error;
use crate::owned::Owned;
use crate::sigterm;

/// The reason of the drains that the package starts itself.
const STOPPING: &str = "stopping";

/// The offers of all nodes of this process.
static OFFERS: Mutex<Vec<Owned<Weak<Shared>>>> = Mutex::new(Vec::new());

struct Shared {
    /// Empty once the offer has ended.
    offer: Mutex<Option<tidings_services::Offer>>,
    wait: Mutex<Wait>,
    background: Arc<Background>,
}

/// The wait for a drain to spread. It is remembered so that a program does not wait again at the end of each `with`.
#[derive(Clone, Copy)]
enum Wait {
    Due,
    /// A second signal cuts this wait short.
    WhileSigtermIsHeld,
    Over,
}

impl Shared {
    fn has_drained(&self) -> bool {
        match *locked(&self.wait) {
            Wait::Due => false,
            Wait::WhileSigtermIsHeld => !sigterm::is_held(),
            Wait::Over => true,
        }
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Offer(Owned<Arc<Shared>>);

impl Offer {
    pub(crate) fn new(offer: tidings_services::Offer, background: &Arc<Background>) -> Offer {
        let shared = Arc::new(Shared {
            offer: Mutex::new(Some(offer)),
            wait: Mutex::new(Wait::Due),
            background: Arc::clone(background),
        });

        let mut offers = locked(&OFFERS);
        offers.retain(|other| other.get().is_ok_and(|other| other.strong_count() > 0));
        offers.push(Owned::new(Arc::downgrade(&shared)));
        Offer(Owned::new(shared))
    }

    fn with<T: Send>(&self, py: Python<'_>, act: impl FnOnce(&tidings_services::Offer) -> T + Send) -> PyResult<T> {
        let shared = self.0.get()?;
        Ok(shared.background.run(py, || locked(&shared.offer).as_ref().map(act)).ok_or_else(Error::withdrawn)?)
    }

    fn wait_for<'py>(
        &self,
        py: Python<'py>,
        spread: impl Future<Output = bool> + Send + 'static,
    ) -> PyResult<Bound<'py, PyAny>> {
        let shared = Arc::clone(self.0.get()?);
        let work = async move {
            let is_heard = spread.await;
            *locked(&shared.wait) = Wait::Over;
            Ok(is_heard)
        };
        self.0.get()?.background.future(py, work, |py, is_heard| is_heard.into_bound_py_any(py))
    }

    /// Ends the offer with `how`. Returns `None` if it has ended before, or belongs to the parent of a forked child.
    fn end<T: Send>(&self, py: Python<'_>, how: impl FnOnce(tidings_services::Offer) -> T + Send) -> Option<T> {
        let shared = self.0.get().ok()?;
        shared.background.run(py, || locked(&shared.offer).take().map(how))
    }
}

#[pymethods]
impl Offer {
    fn address(&self, py: Python<'_>) -> PyResult<(String, u16)> {
        self.with(py, |offer| offer.address()).map(|address| (address.host().to_owned(), address.port()))
    }

    fn fail(&self, py: Python<'_>, reason: &str) -> PyResult<()> {
        self.with(py, |offer| offer.fail(reason))
    }

    fn recover(&self, py: Python<'_>) -> PyResult<()> {
        Ok(self.with(py, tidings_services::Offer::recover)?.map_err(Error::from)?)
    }

    fn drain<'py>(&self, py: Python<'py>, reason: &str) -> PyResult<Bound<'py, PyAny>> {
        self.wait_for(py, self.with(py, |offer| offer.drain(reason))?)
    }

    /// Drains the offer at the end of its block, or abandons it after a `failure`. Returns the wait for that to spread,
    /// unless a drain has spread already.
    fn finish<'py>(&self, py: Python<'py>, failure: Option<&str>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let shared = self.0.get()?;
        let abandoned = failure.and_then(|reason| self.end(py, |offer| abandon(offer, reason)));
        if shared.has_drained() {
            return Ok(None);
        }
        match abandoned {
            Some(spread) => self.wait_for(py, spread).map(Some),
            None => self.drain(py, STOPPING).map(Some),
        }
    }

    fn undrain(&self, py: Python<'_>) -> PyResult<()> {
        *locked(&self.0.get()?.wait) = Wait::Due;
        Ok(self.with(py, tidings_services::Offer::undrain)?.map_err(Error::from)?)
    }

    fn withdraw(&self, py: Python<'_>) {
        self.end(py, tidings_services::Offer::withdraw);
    }

    /// Drops the library's offer, and returns whether that was still in force.
    fn discard(&self, py: Python<'_>) -> bool {
        self.end(py, drop).is_some()
    }
}

#[pyfunction]
pub(crate) fn drain_on_sigterm() -> PyResult<()> {
    Ok(sigterm::hold_during(drain_all)?)
}

/// Drains all offers side by side, and blocks until each drain has spread or its node has stopped.
fn drain_all() {
    let offers: Vec<_> = locked(&OFFERS).iter().filter_map(|offer| offer.get().ok()?.upgrade()).collect();
    let (pending, all_done) = mpsc::channel::<()>();

    for shared in offers.iter().filter(|shared| !shared.has_drained()) {
        let Some(runtime) = shared.background.runtime() else { continue };
        let Some(spread) = locked(&shared.offer).as_ref().map(|offer| offer.drain(STOPPING)) else { continue };
        *locked(&shared.wait) = Wait::WhileSigtermIsHeld;

        let pending = pending.clone();
        runtime.spawn(async move {
            spread.await;
            drop(pending);
        });
    }

    drop(pending);
    // Nothing is sent: the channel closes with its last sender.
    let _ = all_done.recv();
}
