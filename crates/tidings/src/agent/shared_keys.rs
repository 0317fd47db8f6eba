//! The agent's shared keys: the node's map, and its place in the data directory.

use std::sync::Arc;

use tidings_http::ApiBuilder;
use tidings_http::internal::AgentOptions;
use tidings_tokio::{Cluster, SharedMap};

use super::data_dir::{DataDir, MapStore};

/// Does nothing in an agent without `shared`.
#[derive(Clone)]
pub(super) struct SharedKeys {
    map: Option<SharedMap>,
    store: Option<Arc<MapStore>>,
}

impl SharedKeys {
    pub(super) fn new(cluster: &Cluster, data_dir: Option<&DataDir>) -> SharedKeys {
        let store = data_dir.and_then(DataDir::map_store);
        if let Some(store) = &store {
            store.attach(cluster);
        }
        SharedKeys { map: cluster.shared_map().ok(), store }
    }

    /// Adds the routes. With a data directory, they answer a write only once it is on the disk.
    pub(super) fn serve(&self, api: ApiBuilder) -> ApiBuilder {
        let Some(map) = self.map.clone() else { return api };

        let api = api.shared_map(map.clone());
        let Some(store) = self.store.clone() else { return api };
        api.shared_store(store.for_api(map))
    }

    /// Stores the writes of other participants in the background.
    pub(super) async fn keep_stored(self) {
        if let Some((store, map)) = self.store.zip(self.map) {
            store.keep_stored(map).await;
        }
    }

    /// Stores the latest changes. Waits a few seconds at most.
    pub(super) async fn flush(self) {
        if let Some((store, map)) = self.store.zip(self.map) {
            store.flush(map).await;
        }
    }
}
