//! The store's server. It holds keys, copies them to their owners, and drains before it leaves.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings_driver::{Cluster, Rebalancer, Runtime};
use tidings_services::Services;
use tidings_tower::stream_incoming;
use tokio::time::{sleep, timeout};
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use tower::BoxError;

use super::SERVICE;
use super::client::Servers;
use super::rpc::store_server::{Store, StoreServer};
use super::rpc::{Entries, Entry};

const BATCH: usize = 500;
const PAUSE: Duration = Duration::from_millis(100);
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// Offers the store to the members of `cluster`. When `stop` completes, drains and leaves the cluster.
pub async fn serve<R: Runtime>(cluster: Cluster<R>, stop: impl Future<Output = ()>) -> Result<(), BoxError> {
    let (shard, servers) = (Shard::new(), Servers::new(&cluster));
    let incoming = stream_incoming(cluster.listen(SERVICE)?);
    let offer = Services::new(&cluster).offer(SERVICE, cluster.local_addr())?;

    // 1. Serve until the others know that this server drains.
    let drained = async {
        stop.await;
        offer.drain("stopping").await;
    };
    let server = Server::builder().http2_keepalive_interval(Some(Duration::from_secs(2)));
    tokio::select! {
        biased;
        served = server.serve_with_incoming_shutdown(StoreServer::new(shard.clone()), incoming, drained) => served?,
        () = hand_over::<R>(&shard, &servers) => {}
    }

    // 2. No more keys can arrive. Go on until their owners have them all.
    shard.lock().is_closed = true;
    let handed_over = timeout(HANDOVER_TIMEOUT, hand_over::<R>(&shard, &servers)).await;

    // 3. Leave.
    cluster.leave().await;
    Ok(handed_over.map_err(|_| format!("no other server took {} keys", shard.lock().rebalancer.pending().len()))?)
}

/// Copies this server's keys to their owners. Completes once the shard is closed, and they have all keys.
async fn hand_over<R: Runtime>(shard: &Shard, servers: &Arc<Servers>) {
    loop {
        sleep(PAUSE).await;
        let mut keys = shard.lock();
        for transfer in keys.rebalancer.poll(R::now(), &servers.placement()) {
            let entries = transfer.keys().iter().map(|key| keys.entries[key].clone()).collect();
            let (shard, servers) = (shard.clone(), Arc::clone(servers));
            tokio::spawn(async move {
                if servers.put(transfer.recipient(), entries).await.is_ok() {
                    let Keys { entries, rebalancer, .. } = &mut *shard.lock();
                    rebalancer.confirm(transfer, |key| _ = entries.remove(key));
                }
            });
        }
        if keys.is_closed && keys.rebalancer.is_handed_over() {
            return;
        }
    }
}

#[derive(Clone)]
struct Shard(Arc<Mutex<Keys>>);

struct Keys {
    entries: BTreeMap<String, Entry>,
    rebalancer: Rebalancer<String>,
    /// The server has stopped, and has closed its connections.
    is_closed: bool,
}

impl Shard {
    fn new() -> Shard {
        let keys = Keys { entries: BTreeMap::new(), rebalancer: Rebalancer::new(BATCH), is_closed: false };
        Shard(Arc::new(Mutex::new(keys)))
    }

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
            let is_new = keys.entries.get(&entry.key) < Some(&entry);
            keys.rebalancer.arrived(entry.key.clone(), is_new);
            if is_new {
                keys.entries.insert(entry.key.clone(), entry);
            }
        }
        Ok(Response::new(()))
    }

    async fn get(&self, request: Request<String>) -> Result<Response<Entry>, Status> {
        Ok(Response::new(self.lock().entries.get(request.get_ref()).cloned().unwrap_or_default()))
    }
}
