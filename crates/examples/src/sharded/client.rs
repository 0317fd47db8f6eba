//! Keeps a connection to each server, and sends each call to the owners of its key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::try_join_all;
use tidings_driver::core::NodeId;
use tidings_driver::{Cluster, Member, MemberList, Placement, Runtime};
use tokio::sync::watch;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

use super::ADDRESS;
use super::rpc::store_client::StoreClient;
use super::rpc::{Entries, Entry};
use crate::Connect;

const COPIES: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a client keeps calling its last servers if gossip fails. They pass on the keys that they do not own.
const HOLD: Duration = Duration::from_secs(3600);

/// The servers that accept calls, with a gRPC client for each.
pub(super) struct Servers {
    members: MemberList,
    pub(super) placement: Placement,
    by_name: BTreeMap<String, StoreClient<Channel>>,
}

impl Servers {
    /// Spawns a task that publishes the current servers on every change, until the node stops.
    pub(super) fn watch<R: Runtime>(
        cluster: &Cluster<R>,
        connect: Connect,
        hold: Duration,
    ) -> watch::Receiver<Arc<Servers>> {
        let group = cluster.group(|member| endpoint(member).is_some()).keys([ADDRESS]).ignore_other_keys().hold(hold);
        let mut seen = group.load();
        let (sender, servers) = watch::channel(Arc::new(Servers::new(&seen, None, connect)));

        tokio::spawn(async move {
            while let Some(members) = group.changed(&seen).await {
                sender.send_modify(|servers| *servers = Arc::new(Servers::new(&members, Some(servers), connect)));
                seen = members;
            }
        });
        servers
    }

    /// Connects to `members`, reusing the connections of `previous`.
    fn new(members: &MemberList, previous: Option<&Servers>, connect: Connect) -> Servers {
        let client = |member: &Member| match previous {
            Some(previous) if previous.members.get(member.name()).map(identity) == Some(identity(member)) => {
                previous.by_name.get(member.name()).cloned()
            }
            _ => Some(StoreClient::new(connect(&endpoint(member)?))),
        };
        let by_name = members.iter().filter_map(|member| Some((member.name().to_owned(), client(member)?))).collect();
        Servers { members: members.clone(), placement: members.clone().placement(COPIES), by_name }
    }

    fn owners(&self, key: &str) -> Result<Vec<&str>, Status> {
        let owners = self.placement.owners(key);
        if owners.is_empty() {
            return Err(Status::unavailable("no server is live"));
        }
        Ok(owners.into_iter().map(Member::name).collect())
    }

    pub(super) async fn put(&self, server: &str, entries: Vec<Entry>) -> Result<(), Status> {
        in_time(self.by_name[server].clone().put(Entries { entries })).await
    }

    async fn get(&self, server: &str, key: &str) -> Result<Entry, Status> {
        in_time(self.by_name[server].clone().get(key.to_owned())).await
    }
}

/// What changes when a server restarts or moves.
fn identity(member: &Member) -> (&NodeId, Option<&str>) {
    (&member.id, member.get(ADDRESS))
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
    servers: watch::Receiver<Arc<Servers>>,
    clock: fn() -> SystemTime,
}

impl Client {
    /// Creates a client for the servers in `cluster`.
    pub fn new<R: Runtime>(cluster: &Cluster<R>, connect: Connect) -> Client {
        Client { servers: Servers::watch(cluster, connect, HOLD), clock: R::wall_clock }
    }

    /// Waits until exactly `count` servers accept calls, or the node has stopped.
    pub async fn wait_for_servers(&self, count: usize) {
        let _ = self.servers.clone().wait_for(|servers| servers.by_name.len() == count).await;
    }

    /// Stores a value on all owners of its key. After an error, some owners may still have stored it.
    pub async fn put(&self, key: &str, value: &str) -> Result<(), Status> {
        let micros = (self.clock)().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros();
        let entry = Entry { key: key.into(), version: micros.try_into().unwrap_or(u64::MAX), value: value.into() };
        let servers = Arc::clone(&self.servers.borrow());
        let calls = servers.owners(key)?.into_iter().map(|owner| servers.put(owner, vec![entry.clone()]));
        try_join_all(calls).await.map(drop)
    }

    /// Returns the newest value among all owners, since a new owner may not have the key yet.
    pub async fn get(&self, key: &str) -> Result<Option<String>, Status> {
        let servers = Arc::clone(&self.servers.borrow());
        let entries = try_join_all(servers.owners(key)?.into_iter().map(|owner| servers.get(owner, key))).await?;
        Ok(entries.into_iter().max().filter(|entry| entry.version > 0).map(|entry| entry.value))
    }
}
