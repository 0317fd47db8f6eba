//! The native halves of services and their lists.

use std::sync::Arc;

use futures_lite::{StreamExt, stream};
use pyo3::prelude::*;

use crate::background::Background;
use crate::error::Error;
use crate::feed::{Feed, Item};
use crate::offer::Offer;
use crate::owned::Owned;

/// A value of the library, with the threads of its node.
struct Bridged<T> {
    value: T,
    background: Arc<Background>,
}

impl<T> Bridged<T> {
    fn new(value: T, background: &Arc<Background>) -> Owned<Bridged<T>> {
        Owned::new(Bridged { value, background: Arc::clone(background) })
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Services(Owned<Bridged<tidings_services::Services>>);

impl Services {
    pub(crate) fn new(services: tidings_services::Services, background: &Arc<Background>) -> Services {
        Services(Bridged::new(services, background))
    }
}

#[pymethods]
impl Services {
    fn offer(&self, py: Python<'_>, name: &str, id: &str, address: &str) -> PyResult<Offer> {
        let Bridged { value, background } = self.0.get()?;
        let offer = background.run(py, || value.offer_instance(name, id, address)).map_err(Error::from)?;
        Ok(Offer::new(offer, background))
    }

    fn find(&self, py: Python<'_>, name: &str) -> PyResult<Service> {
        let Bridged { value, background } = self.0.get()?;
        Ok(Service(Bridged::new(background.run(py, || value.find(name)).map_err(Error::from)?, background)))
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Service(Owned<Bridged<tidings_services::Service>>);

#[pymethods]
impl Service {
    fn name(&self) -> PyResult<&str> {
        Ok(self.0.get()?.value.name())
    }

    /// Returns the current list. This keeps the GIL, since getting it back from a busy thread takes milliseconds.
    fn load(&self) -> PyResult<Instances> {
        // Unlike the loaded list, its clone does not refer to this thread.
        Ok(Instances(self.0.get()?.value.load().clone()))
    }

    /// Returns a feed that yields the first list after `seen`.
    fn after(&self, seen: &Instances) -> PyResult<Feed> {
        let Bridged { value, background } = self.0.get()?;
        let (service, seen) = (value.clone(), seen.0.clone());

        let newer = stream::once_future(async move { service.changed(&seen).await });
        let items = newer.filter_map(|list| -> Option<Item> {
            let list = Instances(list?.clone());
            Some(Box::new(|py| Ok(Bound::new(py, list)?.into_any())))
        });
        Ok(Feed::new(items, background))
    }
}

/// An instance as Python gets it: member, id, host and port, and whether it is held.
type Row<'a> = (&'a str, &'a str, (&'a str, u16), bool);

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Instances(tidings_services::Instances);

#[pymethods]
impl Instances {
    fn rows(&self) -> Vec<Row<'_>> {
        self.0
            .iter()
            .map(|it| (it.member(), it.id(), (it.address().host(), it.address().port()), it.is_held()))
            .collect()
    }

    fn is_inconclusive(&self) -> bool {
        self.0.is_inconclusive()
    }

    fn is_same(&self, other: &Instances) -> bool {
        self.0.is_same(&other.0)
    }
}
