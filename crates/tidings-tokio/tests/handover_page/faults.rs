//! The manual's store in two zones, whose clients write throughout deploys, scaling, lost zones and partitions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use tidings_driver::{Member, Runtime};
use tidings_services::{Service, Services};
use tidings_sim::runtime::{Sim, Simulated, each_seed, is_running};

use super::{SHARDS, Value, join, placement, server, write};

const SERVERS: [&str; 6] = ["a1", "b1", "a2", "b2", "a3", "b3"];
pub(super) const CLIENTS: [&str; 2] = ["a-client", "b-client"];
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Record {
    acknowledged: BTreeMap<String, Value>,
    is_paused: bool,
    /// A client's list.
    servers: Option<Service>,
}

/// Writes new keys, which no later write could repair, and overwrites a few others.
async fn client(name: &str, record: Rc<RefCell<Record>>) -> Result<(), Box<dyn Error>> {
    let servers = Services::new(&join(name).await?).find("store")?;
    record.borrow_mut().servers = Some(servers.clone());
    for turn in 0..u32::MAX {
        Simulated::sleep(SECOND / 2).await;
        let key = format!("{name}-{}", if turn % 4 == 0 { turn % 40 } else { turn });
        if !record.borrow().is_paused && write(&servers, &key, Value(turn)).await.is_ok() {
            record.borrow_mut().acknowledged.insert(key, Value(turn));
        }
    }
    Ok(())
}

fn running() -> Vec<&'static str> {
    SERVERS.into_iter().filter(|name| is_running(name)).collect()
}

fn stop(sim: &mut Sim, name: &str) {
    sim.request_stop(name);
    sim.run_until(MINUTE, || !is_running(name));
}

/// Crashes one of the running servers within this time, and restarts it a little later.
fn schedule_crash(sim: &mut Sim, within: Duration) {
    let mut random = sim.random();
    sim.schedule(random.duration(Duration::ZERO, within), move |sim| {
        let name = *random.choose(&running()).expect("a server runs");
        sim.crash(name);
        sim.schedule(random.duration(Duration::ZERO, 10 * SECOND), move |sim| {
            if !is_running(name) {
                sim.restart(name);
            }
        });
    });
}

fn deploy(sim: &mut Sim) {
    schedule_crash(sim, 15 * SECOND);
    for name in running() {
        stop(sim, name);
        sim.restart(name);
        sim.run_for(3 * SECOND);
    }
}

/// Starts all servers at once, and then stops two at once. One stays in each zone.
fn scale(sim: &mut Sim) {
    SERVERS.into_iter().filter(|name| !is_running(name)).for_each(|name| sim.restart(name));
    sim.run_for(10 * SECOND);
    let leaving = Vec::from_iter(sim.random().sample(SERVERS.len(), 2).into_iter().map(|it| SERVERS[it]));
    leaving.iter().for_each(|name| sim.request_stop(name));
    sim.run_until(MINUTE, || !leaving.iter().any(|name| is_running(name)));
}

fn lose_zone(sim: &mut Sim) {
    let zone = if sim.random().chance(0.5) { 'a' } else { 'b' };
    let (lost, others): (Vec<_>, Vec<_>) = SERVERS.into_iter().chain(CLIENTS).partition(|it| it.starts_with(zone));
    let crashed = Vec::from_iter(running().into_iter().filter(|name| lost.contains(name)));
    sim.partition(lost, others);
    crashed.iter().for_each(|name| sim.crash(name));
    sim.run_for(30 * SECOND);
    sim.heal();
    crashed.iter().for_each(|name| sim.restart(name));
}

/// Cuts off a client with one or two servers. The crash often hits one of those, and often comes just before the end.
fn partition(sim: &mut Sim) {
    let (mut random, servers) = (sim.random(), running());
    let count = 1 + random.index(2);
    let mut few = Vec::from_iter(random.sample(servers.len(), count).into_iter().map(|it| servers[it]));
    few.push(CLIENTS[random.index(2)]);
    sim.partition(few.clone(), SERVERS.into_iter().chain(CLIENTS).filter(|name| !few.contains(name)));

    let victim = if random.chance(0.5) { few[0] } else { servers[random.index(servers.len())] };
    sim.schedule(random.duration(Duration::ZERO, 60 * SECOND).min(39 * SECOND), move |sim| sim.crash(victim));
    sim.run_for(40 * SECOND);
    sim.heal();
    sim.restart(victim);
}

/// Returns the servers that have at least this value.
fn holders(key: &str, value: &Value) -> BTreeSet<&'static str> {
    let has_it = |name: &&str| {
        let shard = SHARDS.with_borrow(|shards| shards.get(*name)?.upgrade());
        shard.is_some_and(|shard| shard.blocking_lock().values.get(key) >= Some(value))
    };
    running().into_iter().filter(has_it).collect()
}

/// Checks that exactly the owners have each acknowledged write, and that they are in different zones.
fn check(sim: &mut Sim, record: &RefCell<Record>, after: &str) {
    sim.run_for(25 * SECOND);
    record.borrow_mut().is_paused = true;
    sim.run_for(5 * SECOND);

    let mut record = record.borrow_mut();
    let placement = placement(record.servers.as_ref().expect("a client runs"));
    for (key, value) in &record.acknowledged {
        let (holders, owners) = (holders(key, value), placement.owners(key));
        assert!(!holders.is_empty(), "{key} is lost after {after}");
        assert_eq!(holders, owners.iter().copied().map(Member::name).collect(), "{key} after {after}");
        assert_ne!(owners[0].get("zone"), owners[1].get("zone"));
    }
    record.is_paused = false;
}

fn start(sim: &mut Sim) -> Rc<RefCell<Record>> {
    let record = Rc::<RefCell<Record>>::default();
    for name in CLIENTS {
        let record = Rc::clone(&record);
        sim.host(name, move || client(name, Rc::clone(&record)));
    }
    SERVERS.into_iter().for_each(|name| sim.stopped_host(name, move || server(name)));
    SERVERS[..4].iter().for_each(|name| sim.restart(name));
    sim.run_for(15 * SECOND);
    record
}

#[test]
fn write_beside_a_lone_server_is_refused_and_so_not_lost_with_it() {
    let mut sim = Sim::new(1);
    let record = start(&mut sim);
    sim.partition(["a1", "a-client"], ["a2", "b1", "b2", "b-client"]);
    sim.run_for(MINUTE);
    sim.crash("a1");
    sim.heal();
    check(&mut sim, &record, "a lone server's crash");
}

#[test]
fn no_acknowledged_write_is_lost() {
    let seeds = env::var("HANDOVER_SEEDS").map_or(2, |seeds| seeds.parse().expect("HANDOVER_SEEDS is a number"));
    each_seed(0..seeds, |sim| {
        let record = start(sim);
        let mut phases: Vec<(_, fn(&mut Sim))> =
            vec![("a deploy", deploy), ("scaling", scale), ("a zone's loss", lose_zone), ("a partition", partition)];
        while !phases.is_empty() {
            let (name, phase) = phases.remove(sim.random().index(phases.len()));
            let before = record.borrow().acknowledged.len();
            phase(sim);
            check(sim, &record, name);
            assert!(record.borrow().acknowledged.len() > before + 20, "few writes succeeded around {name}");
        }
    });
}
