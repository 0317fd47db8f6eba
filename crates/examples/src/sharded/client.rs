//! Keeps a connection to each server, and sends each call to the owners of its key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::try_join_all;
use tidings_driver::core::NodeId;
use tidings_driver::{Cluster, Member, Placement, Runtime};
use tidings_services::{Service, Services};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use super::rpc::store_client::StoreClient;
use super::rpc::{Entries, Entry};
use super::{ADDRESS, SERVICE};
use crate::Connect;

const COPIES: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(2);

/// The servers that accept calls, with a gRPC client for each.
pub(super) struct Servers {
    service: Service,
    connect: Connect,
    by_name: Mutex<BTreeMap<String, (Identity, StoreClient<Channel>)>>,
}

/// What changes when a server restarts or moves.
type Identity = (NodeId, Option<String>);

impl Servers {
    pub(super) fn new(services: &Services, connect: Connect) -> Arc<Servers> {
        let service = services.find(SERVICE).expect("the name is valid");
        Arc::new(Servers { service, connect, by_name: Mutex::default() })
    }

    /// The rule by which all servers and clients place keys.
    pub(super) fn placement(&self) -> Placement {
        self.service.placement(COPIES).spread("zone")
    }

    pub(super) async fn put(&self, server: &Member, entries: Vec<Entry>) -> Result<(), Status> {
        in_time(self.client(server)?.put(Entries { entries })).await
    }

    async fn get(&self, server: &Member, key: &str) -> Result<Entry, Status> {
        in_time(self.client(server)?.get(key.to_owned())).await
    }

    /// Connects at the first call to a process, and then lets go of the servers that are gone.
    fn client(&self, server: &Member) -> Result<StoreClient<Channel>, Status> {
        let identity = (server.id.clone(), server.get(ADDRESS).map(str::to_owned));
        let mut by_name = self.by_name.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, client)) = by_name.get(server.name()).filter(|(known, _)| *known == identity) {
            return Ok(client.clone());
        }

        let endpoint = endpoint(server).ok_or_else(|| Status::unavailable("the server's address is invalid"))?;
        let (client, listed) = (StoreClient::new((self.connect)(&endpoint)), self.service.load());
        by_name.retain(|name, _| listed.iter().any(|instance| instance.member() == name));
        by_name.insert(server.name().to_owned(), (identity, client.clone()));
        Ok(client)
    }
}

fn endpoint(member: &Member) -> Option<Endpoint> {
    let endpoint = Endpoint::from_shared(format!("http://{}", member.get(ADDRESS)?)).ok()?;
    // Without pings, a connection that a partition has broken is never replaced.
    Some(endpoint.connect_timeout(TIMEOUT).http2_keep_alive_interval(TIMEOUT).keep_alive_timeout(TIMEOUT))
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
    pub fn new<R: Runtime>(cluster: &Cluster<R>, connect: Connect) -> Client {
        Client { servers: Servers::new(&Services::new(cluster), connect), clock: R::wall_clock }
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
