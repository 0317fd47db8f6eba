//! A handle that does not keep its node running.

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock, Weak};

use super::{Cluster, Handle};
use crate::runtime::Runtime;

/// A handle that does not keep its node running; see [`Builder::weak_handle`](crate::Builder::weak_handle).
pub struct WeakCluster<R> {
    /// Empty until the node starts.
    handle: Arc<OnceLock<Weak<Handle>>>,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> WeakCluster<R> {
    pub(crate) fn new() -> WeakCluster<R> {
        WeakCluster { handle: Arc::default(), runtime: PhantomData }
    }

    /// Makes this handle and its clones refer to `cluster`. A builder starts only one node.
    pub(crate) fn attach(&self, cluster: &Cluster<R>) {
        self.handle.get_or_init(|| Arc::downgrade(&cluster.handle));
    }

    /// Returns a handle to the node, or `None` if it has not started or its last [`Cluster`] was dropped. No hook runs
    /// before the start. The result keeps the node running, so do not store it.
    #[must_use]
    pub fn upgrade(&self) -> Option<Cluster<R>> {
        Some(Cluster { handle: self.handle.get()?.upgrade()?, runtime: PhantomData })
    }
}

impl<R> Clone for WeakCluster<R> {
    fn clone(&self) -> Self {
        WeakCluster { handle: Arc::clone(&self.handle), runtime: PhantomData }
    }
}

impl<R> fmt::Debug for WeakCluster<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WeakCluster").finish_non_exhaustive()
    }
}
