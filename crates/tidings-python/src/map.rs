//! The native half of the shared map.

use std::sync::Arc;

use futures_lite::StreamExt;
use pyo3::prelude::*;
use pythonize::pythonize;
use tidings_tokio::{SharedChange, SharedEntry};

use crate::background::Background;
use crate::convert::class;
use crate::error::Error;
use crate::feed::{Feed, Item};
use crate::owned::Owned;
use crate::running::none;
use crate::settings::duration;

/// An entry as Python passes it: key, value and stamp.
pub(crate) type GivenEntry = (String, Option<String>, u64);

pub(crate) fn given_entry((key, value, stamp): GivenEntry) -> SharedEntry {
    SharedEntry::new(key, value.map(Arc::from), stamp)
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct SharedMap(Owned<Inner>);

struct Inner {
    map: tidings_tokio::SharedMap,
    background: Arc<Background>,
}

impl SharedMap {
    pub(crate) fn new(map: tidings_tokio::SharedMap, background: &Arc<Background>) -> SharedMap {
        SharedMap(Owned::new(Inner { map, background: Arc::clone(background) }))
    }

    /// Returns the map for a read. Reads take no lock, so they keep the GIL.
    fn read(&self) -> Result<&tidings_tokio::SharedMap, Error> {
        Ok(&self.0.get()?.map)
    }
}

#[pymethods]
impl SharedMap {
    fn is_open(&self) -> PyResult<bool> {
        Ok(self.read()?.is_open())
    }

    fn get(&self, key: &str) -> PyResult<Option<String>> {
        Ok(self.read()?.get(key).map(|value| value.to_string()))
    }

    fn entry<'py>(&self, py: Python<'py>, key: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.read()?.entry(key).map(|found| entry(py, &found)).transpose()
    }

    fn with_prefix<'py>(&self, py: Python<'py>, prefix: &str) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.read()?.list(prefix).iter().map(|found| entry(py, found)).collect()
    }

    fn entries<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        self.read()?.entries().iter().map(|found| entry(py, found)).collect()
    }

    fn set_aside<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyAny>>> {
        let Inner { map, background } = self.0.get()?;
        background.run(py, || map.set_aside()).iter().map(|found| entry(py, found)).collect()
    }

    fn stats<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let Inner { map, background } = self.0.get()?;
        Ok(pythonize(py, &background.run(py, || map.stats()))?)
    }

    fn set<'py>(&self, py: Python<'py>, key: &str, value: &str, stamp: Option<u64>) -> PyResult<Bound<'py, PyAny>> {
        let Inner { map, background } = self.0.get()?;
        let held = background.run(py, || match stamp {
            Some(stamp) => map.set_stamped(key, value, stamp),
            None => map.set(key, value),
        });
        entry(py, &held.map_err(Error::from)?)
    }

    fn delete<'py>(&self, py: Python<'py>, key: &str) -> PyResult<Bound<'py, PyAny>> {
        let Inner { map, background } = self.0.get()?;
        entry(py, &background.run(py, || map.delete(key)).map_err(Error::from)?)
    }

    fn changes(&self, py: Python<'_>, prefix: String) -> PyResult<Feed> {
        let Inner { map, background } = self.0.get()?;
        let items = background.run(py, || map.changes(prefix)).map(|SharedChange { key, value, stamp, .. }| -> Item {
            Box::new(move |py| class(py, "SharedChange")?.call1((&*key, value.as_deref(), stamp)))
        });
        Ok(Feed::new(items, background))
    }

    fn wait_until_open<'py>(&self, py: Python<'py>, timeout: f64) -> PyResult<Bound<'py, PyAny>> {
        let Inner { map, background } = self.0.get()?;
        let timeout = duration("timeout", timeout)?;

        let map = map.clone();
        background.future(py, async move { Ok(map.wait_until_open(timeout).await?) }, none)
    }

    fn wait_for_copies<'py>(
        &self,
        py: Python<'py>,
        entry: GivenEntry,
        count: usize,
        timeout: f64,
    ) -> PyResult<Bound<'py, PyAny>> {
        let Inner { map, background } = self.0.get()?;
        let timeout = duration("timeout", timeout)?;

        let map = map.clone();
        let wait = async move { Ok(map.wait_for_copies(&given_entry(entry), count, timeout).await?) };
        background.future(py, wait, none)
    }
}

fn entry<'py>(py: Python<'py>, entry: &SharedEntry) -> PyResult<Bound<'py, PyAny>> {
    class(py, "SharedEntry")?.call1((&*entry.key, entry.value.as_deref(), entry.stamp))
}
