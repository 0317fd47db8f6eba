//! The store's server. It holds keys, copies them to their owners, and drains before it leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::try_join_all;
use tidings_driver::{Cluster, Placement, Runtime};
use tidings_services::Services;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Response, Status};
use tower::BoxError;

use super::SERVICE;
use super::client::Servers;
use super::rpc::store_server::{Store, StoreServer};
use super::rpc::{Entries, Entry};
use crate::Connect;

const BATCH: usize = 500;
const PAUSE: Duration = Duration::from_millis(100);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// How often all keys are sent again. That replaces a copy that was lost with a server that this one never listed.
const REPAIR_INTERVAL: Duration = Duration::from_mins(10);

/// Serves `incoming` and offers `address` to clients. When `stop` completes, drains and leaves the cluster.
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
    let mut sender = Sender { shard: shard.clone(), servers, sent_all: None };
    let offer = Services::new(&cluster).offer(SERVICE, address)?;

    // 1. Serve until the others know that this server drains.
    let drained = async {
        stop.await;
        offer.drain("stopping").await;
    };
    let server = Server::builder().http2_keepalive_interval(Some(Duration::from_secs(2)));
    tokio::select! {
        biased;
        served = server.serve_with_incoming_shutdown(StoreServer::new(shard.clone()), incoming, drained) => served?,
        () = async { loop { sender.complete().await; sleep(PAUSE).await } } => {}
    }

    // 2. No more keys can arrive. Send all again, because others may have dropped theirs in favour of this server.
    sender.sent_all = None;
    let handed_over = timeout(HANDOVER_TIMEOUT, sender.complete()).await;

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
    /// The keys that have arrived since the current batch was read, with any value.
    arrived: BTreeSet<String>,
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
            keys.arrived.insert(entry.key.clone());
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
struct Sender {
    shard: Shard,
    servers: watch::Receiver<Arc<Servers>>,
    /// For which owners and when all keys were last marked as unsent.
    sent_all: Option<(Placement, Instant)>,
}

impl Sender {
    /// Completes when the current owners have all keys.
    async fn complete(&mut self) {
        loop {
            let servers = Arc::clone(&self.servers.borrow());
            let batch = self.next_batch(&servers.placement);
            if batch.is_empty() {
                return;
            }
            if self.send(&servers, batch).await.is_err() {
                sleep(PAUSE).await;
            }
        }
    }

    fn next_batch(&mut self, placement: &Placement) -> Vec<Entry> {
        let mut keys = self.shard.lock();
        let is_current =
            |(earlier, at): &(Placement, Instant)| placement.has_same_owners(earlier) && at.elapsed() < REPAIR_INTERVAL;
        if !self.sent_all.as_ref().is_some_and(is_current) {
            keys.unsent = keys.entries.keys().cloned().collect();
            self.sent_all = Some((placement.clone(), Instant::now()));
        }
        keys.arrived.clear();
        keys.unsent.iter().take(BATCH).map(|key| keys.entries[key].clone()).collect()
    }

    async fn send(&self, servers: &Servers, batch: Vec<Entry>) -> Result<(), Status> {
        let mut by_recipient = BTreeMap::<&str, Vec<Entry>>::new();
        let mut sent = Vec::new();
        for entry in batch {
            let handover = servers.placement.handover(&entry.key).ok_or_else(|| Status::unavailable("no owner"))?;
            for recipient in handover.recipients {
                by_recipient.entry(recipient.name()).or_default().push(entry.clone());
            }
            sent.push((entry, handover.may_drop));
        }
        try_join_all(by_recipient.into_iter().map(|(recipient, entries)| servers.put(recipient, entries))).await?;

        let mut keys = self.shard.lock();
        for (entry, may_drop) in sent {
            // A key that has come back must stay for another batch, because its sender may have dropped it.
            if may_drop && !keys.arrived.contains(&entry.key) {
                keys.entries.remove(&entry.key);
                keys.unsent.remove(&entry.key);
            } else if !may_drop && keys.entries[&entry.key] == entry {
                keys.unsent.remove(&entry.key);
            }
        }
        Ok(())
    }
}
