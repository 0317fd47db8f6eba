//! A member before its start: it has key-values, and no network.

use std::sync::Mutex;
use std::time;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use tidings_tokio::core::{Instant, Node};
use tidings_tokio::{Address, Config, Lifetime, NodeId};

use crate::background::locked;
use crate::convert::{self, Zero};
use crate::error::Error;
use crate::settings::{self, Settings};

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Draft {
    node: Mutex<Node>,
    zero: Zero,
    created: time::Instant,
}

impl Draft {
    fn now(&self) -> Instant {
        Instant::ZERO + self.created.elapsed()
    }
}

#[pymethods]
impl Draft {
    /// Fails if a setting of the protocol is invalid.
    #[new]
    fn new(
        py: Python<'_>,
        settings: &Bound<'_, PyDict>,
        preset: &str,
        protocol: &Bound<'_, PyDict>,
    ) -> PyResult<Draft> {
        let Settings { name, generation, advertise, tls_name, .. } = settings::read(settings)?;
        // Port 0 stands for one that only a socket can have.
        let address = advertise.map_or_else(
            || Address::new("127.0.0.1", 1),
            |address| Address::new(address.host(), address.port().max(1)),
        );
        let node_id = NodeId::with_tls_name(name, generation.unwrap_or(0), address, tls_name);
        let config = Config { node_id, ..settings::protocol(py, preset, protocol)? };
        // It never rolls dice: it meets nobody.
        let node = Node::new(config, Instant::ZERO, [0; 32]).map_err(Error::from)?;
        Ok(Draft { node: Mutex::new(node), zero: Zero::new(Instant::ZERO), created: time::Instant::now() })
    }

    fn set(&self, key: &str, value: &str) -> PyResult<u64> {
        Ok(locked(&self.node).set(self.now(), key, value, Lifetime::Forever).map_err(Error::from)?)
    }

    fn set_for_grace_period(&self, key: &str, value: &str) -> PyResult<u64> {
        Ok(locked(&self.node).set(self.now(), key, value, Lifetime::GracePeriod).map_err(Error::from)?)
    }

    fn delete(&self, key: &str) -> PyResult<Option<u64>> {
        Ok(locked(&self.node).delete(self.now(), key).map_err(Error::from)?)
    }

    fn delete_after_ttl(&self, key: &str) -> PyResult<Option<u64>> {
        Ok(locked(&self.node).delete_after_ttl(self.now(), key).map_err(Error::from)?)
    }

    fn get_versioned<'py>(&self, py: Python<'py>, key: &str) -> PyResult<Option<Bound<'py, PyAny>>> {
        let held = locked(&self.node).get_versioned(key).cloned();
        held.map(|held| convert::value(py, self.zero, &held)).transpose()
    }

    fn snapshot<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let snapshot = locked(&self.node).snapshot(self.now());
        convert::snapshot(py, self.zero, &snapshot)
    }

    /// The next event that nobody has taken yet.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let event = locked(&self.node).poll_event();
        event.map(|event| convert::event(py, self.zero, &event)).transpose()
    }
}
