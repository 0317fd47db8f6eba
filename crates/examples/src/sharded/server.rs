//! The store's server. It holds keys, copies them to their owners, and drains before it leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::try_join_all;
use tidings_driver::{Cluster, Runtime};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Response, Status};
use tower::BoxError;

use super::client::Servers;
use super::rpc::store_server::{Store, StoreServer};
use super::rpc::{Entries, Entry};
use super::{ADDRESS, MAINTENANCE, MODE};
use crate::Connect;

const BATCH: usize = 500;
const PAUSE: Duration = Duration::from_millis(100);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Serves `incoming` and publishes `address` for clients. When `stop` completes, drains and leaves the cluster.
pub async fn serve<R: Runtime>(
    cluster: Cluster<R>,
    address: String,
    incoming: impl Stream<Item = io::Result<impl AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static>>,
    connect: Connect,
    stop: impl Future<Output = ()>,
) -> Result<(), BoxError> {
    let shard = Shard::default();
    // Servers decide who stores a key, so they hold no member that has ended.
    let servers = Servers::watch(&cluster, connect, Duration::ZERO);
    let mut handover = Handover { name: cluster.name().to_owned(), shard: shard.clone(), servers };
    cluster.set(ADDRESS, address)?;

    // 1. Publish that this server drains, and serve until the others know.
    let announced = async {
        stop.await;
        if cluster.set(MODE, MAINTENANCE).is_ok() {
            sleep(Duration::from_secs(2)).await;
        }
    };
    let server = Server::builder().http2_keepalive_interval(Some(Duration::from_secs(2)));
    tokio::select! {
        biased;
        served = server.serve_with_incoming_shutdown(StoreServer::new(shard.clone()), incoming, announced) => served?,
        () = async { loop { handover.complete().await; sleep(PAUSE).await } } => {}
    }

    // 2. No more writes can arrive, so hand everything over.
    shard.lock().resend_all();
    let handed_over = timeout(DRAIN_TIMEOUT, handover.complete()).await;

    // 3. Leave.
    cluster.leave().await;
    Ok(handed_over.map_err(|_| format!("no other server took {} keys", shard.lock().unsent.len()))?)
}

#[derive(Clone, Default)]
struct Shard(Arc<Mutex<Keys>>);

#[derive(Default)]
struct Keys {
    entries: BTreeMap<String, Entry>,
    /// The keys that still have to be copied to their owners.
    unsent: BTreeSet<String>,
}

impl Keys {
    fn resend_all(&mut self) {
        self.unsent = self.entries.keys().cloned().collect();
    }
}

impl Shard {
    fn lock(&self) -> MutexGuard<'_, Keys> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[tonic::async_trait]
impl Store for Shard {
    /// Accepts keys that this server does not own, because the caller's view of the cluster may be newer or older.
    async fn put(&self, request: Request<Entries>) -> Result<Response<()>, Status> {
        let mut keys = self.lock();
        for entry in request.into_inner().entries {
            if keys.entries.get(&entry.key) < Some(&entry) {
                keys.unsent.insert(entry.key.clone());
                keys.entries.insert(entry.key.clone(), entry);
            }
        }
        Ok(Response::new(()))
    }

    async fn get(&self, request: Request<String>) -> Result<Response<Entry>, Status> {
        Ok(Response::new(self.lock().entries.get(request.get_ref()).cloned().unwrap_or_default()))
    }
}

/// Copies this server's keys to their owners.
struct Handover {
    name: String,
    shard: Shard,
    servers: watch::Receiver<Arc<Servers>>,
}

impl Handover {
    /// Completes when the current owners have all keys.
    async fn complete(&mut self) {
        loop {
            let (servers, batch) = self.next_batch();
            if batch.is_empty() {
                return;
            }
            if self.send(&servers, batch).await.is_err() {
                sleep(PAUSE).await;
            }
        }
    }

    fn next_batch(&mut self) -> (Arc<Servers>, Vec<Entry>) {
        let (servers, mut keys) = (self.servers.borrow_and_update(), self.shard.lock());
        if servers.has_changed() {
            keys.resend_all();
        }
        (Arc::clone(&servers), keys.unsent.iter().take(BATCH).map(|key| keys.entries[key].clone()).collect())
    }

    async fn send(&self, servers: &Servers, batch: Vec<Entry>) -> Result<(), Status> {
        let mut by_owner = BTreeMap::<&str, Vec<Entry>>::new();
        for entry in &batch {
            for owner in servers.owners(&entry.key)?.into_iter().filter(|owner| *owner != self.name) {
                by_owner.entry(owner).or_default().push(entry.clone());
            }
        }
        try_join_all(by_owner.into_iter().map(|(owner, entries)| servers.put(owner, entries))).await?;

        // A key is dropped only in favour of servers that rank higher for it, so two servers whose views differ never
        // both drop it. A draining server has no rank, and keeps its keys to the end.
        let (mut keys, has_rank) = (self.shard.lock(), servers.by_name.contains_key(&self.name));
        for entry in batch {
            if keys.entries.get(&entry.key) == Some(&entry) {
                keys.unsent.remove(&entry.key);
                if has_rank && !servers.owners(&entry.key)?.contains(&&*self.name) {
                    keys.entries.remove(&entry.key);
                }
            }
        }
        Ok(())
    }
}
