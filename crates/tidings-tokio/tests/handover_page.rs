//! The handover of `docs/services.md`, in virtual time. A test in `xtask` checks that both copies match.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::mem;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tidings_driver::{Group, Member, Runtime};
use tidings_services::Services;
use tidings_sim::runtime::{Cluster, Sim, Simulated, is_running, stop_requested as serve_until_told_to_stop};
use tokio::sync::Mutex;

const COPIES: usize = 2;
const SERVERS: [&str; 4] = ["a", "b", "c", "d"];
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, PartialEq, PartialOrd)]
struct Value(u32);

thread_local! {
    /// The shards that accept calls, by name. It stands in for the servers' own protocol.
    static LISTENING: RefCell<BTreeMap<String, Weak<Mutex<Shard>>>> = RefCell::default();
}

#[derive(Default)]
struct Shard {
    values: BTreeMap<String, Value>,
    /// The keys that their owners may lack.
    unsent: BTreeSet<String>,
    /// The keys that have arrived since the handover's round began, with any value.
    arrived: BTreeSet<String>,
}

impl Shard {
    /// Stores a value from a client or another server, whoever owns the key. Acknowledge it afterwards.
    fn put(&mut self, key: &str, value: Value) {
        self.arrived.insert(key.to_owned());
        if self.values.get(key) < Some(&value) {
            self.values.insert(key.to_owned(), value);
            self.unsent.insert(key.to_owned());
        }
    }

    fn unsent_values(&self) -> Vec<(String, Value)> {
        self.unsent.iter().map(|key| (key.clone(), self.values[key].clone())).collect()
    }
}

async fn hand_over(shard: &Mutex<Shard>, servers: &Group, until_done: bool) {
    let mut earlier = servers.load().placement(COPIES);
    for round in 0_u64.. {
        let (placement, mut state) = (servers.load().placement(COPIES), shard.lock().await);
        if !mem::replace(&mut earlier, placement.clone()).has_same_owners(&placement) || round % 6_000 == 0 {
            state.unsent = state.values.keys().cloned().collect();
        }
        if until_done && state.unsent.is_empty() {
            return;
        }
        state.arrived.clear();
        let (batch, mut failed) = (state.unsent_values(), BTreeSet::new());
        drop(state);
        'keys: for (key, value) in &batch {
            let Some(handover) = placement.handover(key) else { break };
            for member in handover.recipients {
                if failed.contains(member.name()) || send(member, key, value).await.is_err() {
                    failed.insert(member.name());
                    continue 'keys;
                }
            }
            let mut state = shard.lock().await;
            let is_done = if handover.may_drop { !state.arrived.contains(key) } else { state.values[key] == *value };
            if is_done && state.unsent.remove(key) && handover.may_drop {
                state.values.remove(key);
            }
        }
        sleep(Duration::from_millis(100)).await;
    }
}

async fn server(name: &'static str) -> Result<(), Box<dyn Error>> {
    let node = Cluster::builder(name).listen(format!("{name}:7000")).seed("test:7000").start().await?;
    let (shard, address) = (Rc::<Mutex<Shard>>::default(), (name, 8080));
    LISTENING.with_borrow_mut(|shards| shards.insert(name.to_owned(), Rc::downgrade(&shard)));
    let stop_serving = async || _ = LISTENING.with_borrow_mut(|shards| shards.remove(name));

    node.wait_until_synced(Duration::from_secs(30)).await?;
    let servers = node.group(|member| member.get("service.store").is_some());
    let offer = Services::new(&node).offer("store", address)?;

    let serve = async {
        serve_until_told_to_stop().await;
        offer.drain("stopping").await; // go on serving meanwhile
        stop_serving().await; // no `put` succeeds after this
    };
    tokio::select! {
        biased;
        () = serve => {}
        () = hand_over(&shard, &servers, false) => {}
    }
    let handed_over = timeout(Duration::from_secs(20), hand_over(&shard, &servers, true)).await;
    node.leave().await;
    Ok(handed_over.ok_or("no other server took the keys")?)
}

fn shard(name: &str) -> Option<Rc<Mutex<Shard>>> {
    LISTENING.with_borrow(|shards| shards.get(name)?.upgrade())
}

async fn send(member: &Member, key: &str, value: &Value) -> Result<(), ()> {
    sleep(Duration::from_millis(5)).await;
    shard(member.name()).ok_or(())?.lock().await.put(key, value.clone());
    sleep(Duration::from_millis(5)).await;
    Ok(())
}

async fn sleep(time: Duration) {
    Simulated::sleep(time).await;
}

async fn timeout<T>(time: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = sleep(time) => None,
    }
}

#[test]
fn keys_end_at_their_owners_after_deploys_and_a_crash() -> Result<(), Box<dyn Error>> {
    let keys = Vec::from_iter((0..30).map(|key| key.to_string()));
    let mut sim = Sim::new(1);
    let client = sim.block_on(MINUTE, Cluster::builder("client").listen("test:7000").start())?;
    let servers = client.group(|member| member.get("service.store").is_some());
    let settle = |sim: &mut Sim, count: usize| {
        sim.run_until(MINUTE, || servers.load().len() == count);
        sim.run_for(Duration::from_secs(10));
        let placement = servers.load().placement(COPIES);
        for key in &keys {
            let has_it =
                |name: &&str| shard(name).is_some_and(|it| it.blocking_lock().values.get(key) == Some(&Value(1)));
            let owners = BTreeSet::from_iter(placement.owners(key).into_iter().map(Member::name));
            assert_eq!(BTreeSet::from_iter(SERVERS.into_iter().filter(has_it)), owners, "{key}");
        }
    };

    for name in SERVERS {
        sim.host(name, move || server(name));
    }
    sim.run_until(MINUTE, || shard("a").is_some());
    keys.iter().for_each(|key| shard("a").expect("it listens").blocking_lock().put(key, Value(1)));
    settle(&mut sim, 4);

    // Both owners of many keys stop, one while the other still drains.
    for name in &SERVERS[..3] {
        sim.request_stop(name);
        sim.run_for(Duration::from_secs(1));
    }
    sim.run_until(MINUTE, || !SERVERS[..3].iter().any(|name| is_running(name)));
    settle(&mut sim, 1);

    SERVERS[..3].iter().for_each(|name| sim.restart(name));
    settle(&mut sim, 4);
    sim.crash("d");
    sim.restart("d");
    sim.run_for(Duration::from_secs(5));
    settle(&mut sim, 4);
    Ok(())
}
