//! The node of a process, as the checks read it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings_core::{Endpoint, Instant, KeptOut, Snapshot};

use crate::runtime::{Cluster, elapsed};

pub(super) enum Handle {
    Cluster(Cluster),
    Endpoint(SharedEndpoint),
}

impl Handle {
    pub(super) fn cluster(&self) -> Option<&Cluster> {
        match self {
            Handle::Cluster(cluster) => Some(cluster),
            Handle::Endpoint(_) => None,
        }
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        match self {
            Handle::Cluster(cluster) => cluster.snapshot(),
            Handle::Endpoint(endpoint) => endpoint.lock().node().snapshot(now()),
        }
    }

    pub(super) fn is_synced(&self) -> bool {
        match self {
            Handle::Cluster(cluster) => cluster.is_synced(),
            Handle::Endpoint(endpoint) => endpoint.lock().node().is_synced(),
        }
    }

    pub(super) fn kept_out(&self) -> Vec<KeptOut> {
        match self {
            Handle::Cluster(cluster) => cluster.kept_out(),
            Handle::Endpoint(endpoint) => endpoint.lock().node().kept_out(now()),
        }
    }
}

/// An endpoint that its program drives, and the checks read. Release the lock before calling a check.
#[derive(Clone)]
pub(super) struct SharedEndpoint(Arc<Mutex<Endpoint>>);

impl SharedEndpoint {
    pub(super) fn new(endpoint: Endpoint) -> SharedEndpoint {
        SharedEndpoint(Arc::new(Mutex::new(endpoint)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Endpoint> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The clock of all endpoints.
pub(super) fn now() -> Instant {
    Instant::ZERO + elapsed()
}
