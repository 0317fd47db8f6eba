//! The native module of the Python package `tidings`, which exposes the library with Python types.
//!
//! The Python code in `python/tidings` builds the public API on top of it.

mod background;
mod condition;
mod convert;
mod draft;
mod error;
mod feed;
#[cfg(unix)]
mod fork;
mod group;
mod log;
mod map;
mod offer;
mod owned;
mod rebalancer;
mod running;
mod selection;
mod services;
mod settings;
#[cfg(unix)]
mod sigterm;
#[cfg(unix)]
mod sockets;

/// Windows ends a process without a signal, so there is none to hold back.
#[cfg(not(unix))]
mod sigterm {
    pub(crate) fn hold_during(_work: fn()) -> std::io::Result<()> {
        Ok(())
    }

    pub(crate) fn is_held() -> bool {
        false
    }
}

#[cfg(unix)]
type Runtime = sockets::ClosedInForks;
#[cfg(not(unix))]
type Runtime = tidings_tokio::Tokio;

type Cluster = tidings_driver::Cluster<Runtime>;
type Builder = tidings_driver::Builder<Runtime>;

/// The module `tidings._native`.
// A fork must not happen while another thread holds a lock, which for some locks only the GIL ensures.
#[pyo3::pymodule(gil_used = true)]
mod _native {
    #[pymodule_export]
    use super::background::join_threads;
    #[pymodule_export]
    use super::convert::Values;
    #[pymodule_export]
    use super::draft::Draft;
    #[pymodule_export]
    use super::feed::Feed;
    #[pymodule_export]
    use super::group::{Group, MemberList, Placement};
    #[pymodule_export]
    use super::map::SharedMap;
    #[pymodule_export]
    use super::offer::{Offer, drain_on_sigterm};
    #[pymodule_export]
    use super::rebalancer::{Rebalancer, Transfer};
    #[pymodule_export]
    use super::running::Running;
    #[pymodule_export]
    use super::services::{Instances, Service, Services};
    #[pymodule_export]
    use super::settings::check;

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_export]
    const MAX_COPIES: usize = tidings_tokio::MAX_COPIES;

    /// Returns up to `count` owners of `key` among the weighted member names, primary owner first.
    #[pyo3::pyfunction]
    fn owners(key: &[u8], count: usize, weights: Vec<(String, u32)>) -> Vec<String> {
        let weights = weights.iter().map(|(name, weight)| (name.as_str(), *weight));
        tidings_tokio::core::internal::owners_among(key, count, weights).into_iter().map(str::to_owned).collect()
    }
}
