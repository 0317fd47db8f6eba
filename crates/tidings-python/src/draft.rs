//! A node that has not started yet: it holds key-values, but has no sockets.

use std::sync::Mutex;
use std::time;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use serde::Deserialize;
use tidings_tokio::core::internal::{Carriers, NodeIo};
use tidings_tokio::core::{Instant, Node};
use tidings_tokio::{Address, Lifetime, NodeId};

use crate::background::locked;
use crate::convert::{self, Zero};
use crate::error::Error;
use crate::settings;

/// The subset of the settings that is validated before the start.
#[derive(Deserialize)]
struct Settings {
    name: String,
    generation: u64,
    listen: Address,
    tls_name: Option<String>,
    #[serde(rename = "seeds")]
    _seeds: Vec<Address>,
}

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
    /// Creates the draft. Raises `SettingError` if a setting is invalid.
    #[new]
    fn new(
        py: Python<'_>,
        settings: &Bound<'_, PyDict>,
        preset: &str,
        protocol: &Bound<'_, PyDict>,
    ) -> PyResult<Draft> {
        let Settings { name, generation, listen, tls_name, .. } = settings::read(settings)?;
        // The core needs a concrete address, so use placeholders for a wildcard host and for port 0.
        let is_wildcard = listen.to_socket_addr().is_some_and(|address| address.ip().is_unspecified());
        let address = Address::new(if is_wildcard { "127.0.0.1" } else { listen.host() }, listen.port().max(1));
        let node_id = NodeId::with_tls_name(name, generation, address, tls_name);
        let mut config = settings::protocol(py, preset, protocol)?;
        config.node_id = node_id;
        // A fixed random seed is fine, because a draft never gossips.
        let node = Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [0; 32]).map_err(Error::from)?;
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

    /// Returns the next pending event, if any.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        let event = locked(&self.node).poll_event();
        event.map(|event| convert::event(py, self.zero, &event)).transpose()
    }
}
