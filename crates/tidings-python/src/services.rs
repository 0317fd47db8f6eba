//! The native halves of services and their lists.

use std::sync::Arc;

use futures_lite::{StreamExt, stream};
use pyo3::prelude::*;
use tidings_services::Instance;
use tidings_services::internal::members_of;

use crate::background::Background;
use crate::convert::Zero;
use crate::error::Error;
use crate::feed::{Feed, Item};
use crate::group::MemberList;
use crate::offer::Offer;
use crate::owned::Owned;

/// A value of the library, with the clock and the threads of its node.
struct Bridged<T> {
    value: T,
    zero: Zero,
    background: Arc<Background>,
}

impl<T> Bridged<T> {
    fn new(value: T, zero: Zero, background: &Arc<Background>) -> Owned<Bridged<T>> {
        Owned::new(Bridged { value, zero, background: Arc::clone(background) })
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Services(Owned<Bridged<tidings_services::Services>>);

impl Services {
    pub(crate) fn new(services: tidings_services::Services, zero: Zero, background: &Arc<Background>) -> Services {
        Services(Bridged::new(services, zero, background))
    }
}

#[pymethods]
impl Services {
    fn offer(&self, py: Python<'_>, name: &str, id: &str, address: &str) -> PyResult<Offer> {
        let Bridged { value, background, .. } = self.0.get()?;
        let offer = background.run(py, || value.offer_instance(name, id, address)).map_err(Error::from)?;
        Ok(Offer::new(offer, background))
    }

    fn find(&self, py: Python<'_>, name: &str) -> PyResult<Service> {
        let Bridged { value, zero, background } = self.0.get()?;
        Ok(Service(Bridged::new(background.run(py, || value.find(name)).map_err(Error::from)?, *zero, background)))
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Service(Owned<Bridged<tidings_services::Service>>);

#[pymethods]
impl Service {
    fn name(&self) -> PyResult<&str> {
        Ok(self.0.get()?.value.name())
    }

    fn prefer(&self, py: Python<'_>, key: &str) -> PyResult<Service> {
        let Bridged { value, zero, background } = self.0.get()?;
        Ok(Service(Bridged::new(background.run(py, || value.clone().prefer(key)), *zero, background)))
    }

    /// Returns the members on which the service places keys.
    fn members(&self) -> PyResult<MemberList> {
        let Bridged { value, zero, .. } = self.0.get()?;
        Ok(MemberList { list: members_of(value).clone(), zero: *zero })
    }

    /// Returns the current list. This keeps the GIL, since getting it back from a busy thread takes milliseconds.
    fn load(&self) -> PyResult<Instances> {
        // Unlike the loaded list, its clone does not refer to this thread.
        Ok(Instances::new(self.0.get()?.value.load().clone()))
    }

    /// Returns a feed that yields the first list after `seen`.
    fn after(&self, seen: &Instances) -> PyResult<Feed> {
        let Bridged { value, background, .. } = self.0.get()?;
        let (service, seen) = (value.clone(), seen.list.clone());

        let newer = stream::once_future(async move { service.changed(&seen).await });
        let items = newer.filter_map(|list| -> Option<Item> {
            let list = Instances::new(list?.clone());
            Some(Box::new(|py| Ok(Bound::new(py, list)?.into_any())))
        });
        Ok(Feed::new(items, background))
    }
}

/// An instance as Python gets it: member, id, host and port, and whether it is held.
type Row<'a> = (&'a str, &'a str, (&'a str, u16), bool);

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Instances {
    list: tidings_services::Instances,
    /// Reading a member's keys may lock the node, which a forked child must not do.
    process: Owned<()>,
}

impl Instances {
    fn new(list: tidings_services::Instances) -> Instances {
        Instances { list, process: Owned::new(()) }
    }

    fn all(&self) -> impl Iterator<Item = &Instance> {
        self.list.iter().chain(self.list.fallback())
    }
}

#[pymethods]
impl Instances {
    /// Returns the instances, and then the fallback.
    fn rows(&self) -> Vec<Row<'_>> {
        self.all().map(|it| (it.member(), it.id(), (it.address().host(), it.address().port()), it.is_held())).collect()
    }

    /// Counts the rows before the fallback.
    fn count(&self) -> usize {
        self.list.len()
    }

    fn get(&self, row: usize, key: &str) -> PyResult<Option<String>> {
        self.process.get()?;
        Ok(self.all().nth(row).and_then(|instance| instance.get(key)))
    }

    fn is_inconclusive(&self) -> bool {
        self.list.is_inconclusive()
    }

    fn is_same(&self, other: &Instances) -> bool {
        self.list.is_same(&other.list)
    }
}
