//! The handover of `docs/services.md`, in virtual time. A test in `xtask` checks that both copies match.
//!
//! `HANDOVER_SEEDS=200` tries more seeds.

mod faults;
mod wire;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tidings_driver::{Placement, Rebalancer, Runtime};
use tidings_services::{Service, Services};
use tidings_sim::runtime::{Cluster, Simulated as Rt, stop_requested as serve_until_told_to_stop};
use tokio::sync::Mutex;

use self::wire::send;

#[derive(Clone, Debug, PartialEq, PartialOrd)]
struct Value(u32);

thread_local! {
    /// The shards of the servers that run, by name, for the test's checks.
    static SHARDS: RefCell<BTreeMap<String, Weak<Mutex<Shard>>>> = RefCell::default();
}

fn placement(servers: &Service) -> Placement {
    servers.placement(2).spread("zone")
}

struct Shard {
    values: BTreeMap<String, Value>,
    rebalancer: Rebalancer<String>,
    is_closed: bool,
}

impl Shard {
    /// Stores a value from a client or another server, whoever owns the key. Acknowledge it afterwards.
    fn put(&mut self, key: String, value: Value) -> Result<(), &'static str> {
        if self.is_closed {
            return Err("this server is stopping");
        }
        let is_new = self.values.get(&key) < Some(&value);
        if is_new {
            self.values.insert(key.clone(), value);
        }
        self.rebalancer.arrived(key, is_new);
        Ok(())
    }
}

async fn hand_over(shard: &Arc<Mutex<Shard>>, servers: &Service) {
    loop {
        Rt::sleep(Duration::from_millis(100)).await;
        let mut state = shard.lock().await;
        for transfer in state.rebalancer.poll(Rt::now(), &placement(servers)) {
            let entries = transfer.keys().iter().map(|key| (key.clone(), state.values[key].clone())).collect();
            let shard = Arc::clone(shard);
            Rt::spawn(async move {
                if send(transfer.recipient(), entries).await.is_ok() {
                    let Shard { values, rebalancer, .. } = &mut *shard.lock().await;
                    rebalancer.confirm(transfer, |key| _ = values.remove(key));
                }
            });
        }
        if state.is_closed && state.rebalancer.is_handed_over() {
            return;
        }
    }
}

async fn write(servers: &Service, key: &str, value: Value) -> Result<(), Box<dyn Error>> {
    for owner in placement(servers).try_owners(key)? {
        send(owner, vec![(key.to_owned(), value.clone())]).await?;
    }
    Ok(())
}

/// The name's first letter is the zone.
async fn join(name: &str) -> Result<Cluster, Box<dyn Error>> {
    let builder = Cluster::builder(name).listen(format!("{name}:7000")).key_value("zone", &name[..1]);
    Ok(builder.seeds(faults::CLIENTS.map(|client| format!("{client}:7000"))).start().await?)
}

async fn server(name: &'static str) -> Result<(), Box<dyn Error>> {
    let (node, address) = (join(name).await?, (name, wire::PORT));

    let shard = Shard { values: BTreeMap::new(), rebalancer: Rebalancer::new(500), is_closed: false };
    let shard = Arc::new(Mutex::new(shard));
    start_serving(Arc::clone(&shard)).await?;

    node.wait_until_synced(Duration::from_secs(30)).await?;
    let services = Services::new(&node);
    let (servers, offer) = (services.find("store")?, services.offer("store", address)?);

    let stop = async {
        serve_until_told_to_stop().await;
        offer.drain("stopping").await; // go on serving meanwhile
        shard.lock().await.is_closed = true;
        Rt::sleep(Duration::from_secs(20)).await;
    };
    let is_handed_over = tokio::select! {
        biased;
        () = hand_over(&shard, &servers) => true,
        () = stop => false,
    };
    node.leave().await;

    if is_handed_over { Ok(()) } else { Err("no other server took the keys".into()) }
}

async fn start_serving(shard: Arc<Mutex<Shard>>) -> std::io::Result<()> {
    SHARDS.with_borrow_mut(|shards| shards.insert(tidings_sim::runtime::current_host(), Arc::downgrade(&shard)));
    wire::listen(shard).await
}
