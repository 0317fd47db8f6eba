//! Keeps a connection to each server, and sends each call to the owners of its key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::try_join_all;
use tidings_driver::core::NodeId;
use tidings_driver::{AnyCluster, Cluster, Member, Placement, Runtime};
use tidings_services::{Service, Services};
use tidings_tower::stream_connector;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use super::SERVICE;
use super::rpc::store_client::StoreClient;
use super::rpc::{Entries, Entry};

const COPIES: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(2);

/// The servers that accept calls, with a gRPC client for each.
pub(super) struct Servers {
    node: AnyCluster,
    service: Service,
    by_name: Mutex<BTreeMap<String, (NodeId, StoreClient<Channel>)>>,
}

impl Servers {
    pub(super) fn new<R: Runtime>(cluster: &Cluster<R>) -> Arc<Servers> {
        let service = Services::new(cluster).find(SERVICE).expect("the name is valid");
        Arc::new(Servers { node: cluster.to_any(), service, by_name: Mutex::default() })
    }

    /// The rule by which all servers and clients place keys.
    pub(super) fn placement(&self) -> Placement {
        self.service.placement(COPIES).spread("zone")
    }

    pub(super) async fn put(&self, server: &Member, entries: Vec<Entry>) -> Result<(), Status> {
        in_time(self.client(server).put(Entries { entries })).await
    }

    async fn get(&self, server: &Member, key: &str) -> Result<Entry, Status> {
        in_time(self.client(server).get(key.to_owned())).await
    }

    /// Connects at the first call to a process, and then lets go of the servers that are gone.
    fn client(&self, server: &Member) -> StoreClient<Channel> {
        let mut by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, client)) = by_name.get(server.name()).filter(|(known, _)| *known == server.id) {
            return client.clone();
        }

        let connector = stream_connector(&self.node, server.name(), SERVICE);
        // Without pings, a connection that a short partition has broken is never replaced.
        let endpoint =
            Endpoint::from_static("http://store").http2_keep_alive_interval(TIMEOUT).keep_alive_timeout(TIMEOUT);
        let client = StoreClient::new(endpoint.connect_timeout(TIMEOUT).connect_with_connector_lazy(connector));

        let listed = self.service.load();
        by_name.retain(|name, _| listed.iter().any(|instance| instance.member() == name));
        by_name.insert(server.name().to_owned(), (server.id.clone(), client.clone()));
        client
    }
}

async fn in_time<T>(call: impl Future<Output = tonic::Result<tonic::Response<T>>>) -> Result<T, Status> {
    let answer = tokio::time::timeout(TIMEOUT, call).await.map_err(|_| Status::deadline_exceeded("no answer"))?;
    Ok(answer?.into_inner())
}

/// A client of the store. It does not retry failed calls.
#[derive(Clone)]
pub struct Client {
    servers: Arc<Servers>,
    clock: fn() -> SystemTime,
}

impl Client {
    /// Creates a client for the servers in `cluster`.
    pub fn new<R: Runtime>(cluster: &Cluster<R>) -> Client {
        Client { servers: Servers::new(cluster), clock: R::wall_clock }
    }

    /// Waits until exactly `count` servers accept calls, or the node has stopped.
    pub async fn wait_for_servers(&self, count: usize) {
        let mut listed = self.servers.service.load().clone();
        while listed.len() != count
            && let Some(newer) = self.servers.service.changed(&listed).await
        {
            listed = newer;
        }
    }

    /// Stores a value on two servers, or fails. After an error, one of them may still have stored it.
    pub async fn put(&self, key: &str, value: &str) -> Result<(), Status> {
        let micros = (self.clock)().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
        let entry = Entry { key: key.into(), version: micros.try_into().unwrap_or(u64::MAX), value: value.into() };
        let placement = self.servers.placement();
        let owners = placement.try_owners(key).map_err(|error| Status::unavailable(error.to_string()))?;
        try_join_all(owners.into_iter().map(|owner| self.servers.put(owner, vec![entry.clone()]))).await.map(drop)
    }

    /// Returns the newest value among all owners, since a new owner may not have the key yet.
    pub async fn get(&self, key: &str) -> Result<Option<String>, Status> {
        let placement = self.servers.placement();
        let owners = placement.owners(key);
        if owners.is_empty() {
            return Err(Status::unavailable("no server is live"));
        }
        let entries = try_join_all(owners.into_iter().map(|owner| self.servers.get(owner, key))).await?;
        Ok(entries.into_iter().max().filter(|entry| entry.version > 0).map(|entry| entry.value))
    }
}
