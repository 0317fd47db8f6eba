//! The calls of the library. Its nodes are simulated, so that all their work is this thread's.

use std::future::pending;
use std::hint::black_box;
use std::time::Duration;

use anyhow::{Result, ensure};
use cpu_time::ThreadTime;
use tidings_services::Services;
use tidings_sim::runtime::driver::{Batch, Lifetime};
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

use super::Costs;

const MINUTE: Duration = Duration::from_mins(1);
const LEASE: Lifetime = Lifetime::For(Duration::from_hours(1));
const CALLS: u32 = 200;

/// Returns the mean cost of a call in the fastest of five rounds. Each call gets a new number.
fn time<T>(mut call: impl FnMut(u32) -> T) -> Duration {
    let round = |round| {
        let start = ThreadTime::now();
        (0..CALLS).for_each(|number| drop(black_box(call(round * CALLS + number))));
        start.elapsed() / CALLS
    };
    (0..5).map(round).min().unwrap_or_default()
}

fn start(sim: &mut Sim, configure: fn(Builder) -> Builder) -> Result<Cluster> {
    Ok(sim.block_on(MINUTE, configure(Cluster::builder("test").listen("test:7000")).start())?)
}

/// One node has `size` keys, and half of them have a lifetime.
pub(super) fn keys(size: u32) -> Result<Costs> {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder)?;
    for number in 0..size {
        node.set_with(format!("key-{number}"), "value", if number % 2 == 0 { LEASE } else { Lifetime::Forever })?;
    }

    let mut costs = Costs::default();
    let id = node.id();
    costs.add("set", time(|number| node.set("load", number)));
    costs.add("set_with a lifetime", time(|number| node.set_with("lease", number, LEASE)));
    costs.add("set and delete", time(|number| (node.set("job", number), node.delete("job"))));
    costs.add("set and delete_after_ttl", time(|number| (node.set("job", number), node.delete_after_ttl("job"))));
    costs.add("write", time(|number| node.write(Batch::new().set("load", number))));
    let version = || node.get_versioned("load").map(|held| held.version);
    costs.add("compare_and_set", time(|number| node.compare_and_set("load", version(), number)));
    costs.add("get", time(|_| node.get("key-1")));
    costs.add("node_state and len", time(|_| node.node_state(&id).map(|state| state.len())));
    costs.add("member", time(|_| node.member("test")));
    costs.add("snapshot", time(|_| node.snapshot()));
    costs.add("stats", time(|_| node.stats()));
    costs.add("subscribe", time(|_| node.subscribe()));
    costs.add("watch_key", time(|_| node.watch_key("load")));
    let group = node.group(|_| true);
    costs.add("set and Group::load", time(|number| (node.set("load", number), group.load())));
    Ok(costs)
}

/// A cluster has `size` members.
pub(super) fn members(size: u32) -> Result<Costs> {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder)?;
    for number in 1..size {
        let name = format!("node-{number}");
        sim.host(&name.clone(), move || {
            let builder = Cluster::builder(&name).listen(format!("{name}:7000")).seed("test:7000");
            async move {
                let _node = builder.key_value("role", "web").start().await?;
                pending::<Result<()>>().await
            }
        });
        sim.run_for(Duration::from_millis(10));
    }
    sim.run_for(MINUTE / 6);
    let live = node.live_nodes();
    ensure!(live.len() == size as usize, "{} of {size} members have joined", live.len());

    let mut costs = Costs::default();
    costs.add("set", time(|number| node.set("load", number)));
    costs.add("member", time(|_| node.member("node-1")));
    costs.add("is_live", time(|_| node.is_live(&live[1])));
    costs.add("phi", time(|_| node.phi(&live[1])));
    costs.add("stats", time(|_| node.stats()));
    costs.add("seeds", time(|_| node.seeds()));
    costs.add("reachable_ratio", time(|_| node.reachable_ratio()));
    costs.add("copies", time(|_| node.copies(1)));
    costs.add("replicated_version", time(|_| node.replicated_version()));
    costs.add("kept_out", time(|_| node.kept_out()));
    costs.add_for_each("versions_behind", size, time(|_| node.versions_behind()));
    costs.add_for_each("snapshot", size, time(|_| node.snapshot()));
    costs.add_for_each("live_nodes", size, time(|_| node.live_nodes()));
    costs.add_for_each("dead_nodes", size, time(|_| node.dead_nodes()));
    let group = node.group(|_| true);
    costs.add("Group::load", time(|_| group.load()));
    costs.add("set and Group::load", time(|number| (node.set("load", number), group.load())));
    let list = group.load();
    costs.add("MemberList::get", time(|_| list.get("node-1").is_some()));
    costs.add_for_each("MemberList::owners", size, time(|number| list.owners(number.to_le_bytes(), 2).len()));
    Ok(costs)
}

/// One node offers `size` services.
pub(super) fn offers(size: u32) -> Result<Costs> {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder)?;
    let services = Services::new(&node);
    let offers = (0..size).map(|number| services.offer(&format!("job-{number}"), "10.0.0.1:80"));
    let offers = offers.collect::<Result<Vec<_>, _>>()?;

    let mut costs = Costs::default();
    costs.add("offer and withdraw", time(|_| services.offer("other", "10.0.0.1:81").map(|offer| offer.withdraw())));
    costs.add("fail and recover", time(|_| (offers[0].fail("a reason"), offers[0].recover())));
    costs.add("drain and undrain", time(|_| (drop(offers[0].drain("a reason")), offers[0].undrain())));
    costs.add("find", time(|_| services.find("job-1")));
    let found = services.find("job-1")?;
    costs.add("Service::load", time(|_| found.load()));
    Ok(costs)
}

/// The shared map has `size` keys.
pub(super) fn shared_keys(size: u32) -> Result<Costs> {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder.shared_map(true))?;
    let map = node.shared_map()?;
    sim.run_until(MINUTE, || map.is_open());
    for number in 1..size {
        map.set(&format!("key-{number}"), "value")?;
    }

    let mut costs = Costs::default();
    costs.add("set", time(|number| map.set("flag", &number.to_string())));
    costs.add("set and delete", time(|_| (map.set("flag", "on"), map.delete("flag"))));
    costs.add("get", time(|_| map.get("key-1")));
    costs.add("stats", time(|_| map.stats()));
    costs.add_for_each("list", size, time(|_| map.list("")));
    Ok(costs)
}

/// `size` tasks watch the shared map, each under a prefix that is never written.
pub(super) fn watchers(size: u32) -> Result<Costs> {
    let mut sim = Sim::new(1);
    let node = start(&mut sim, |builder| builder.shared_map(true))?;
    let map = node.shared_map()?;
    for number in 0..size {
        let mut changes = map.changes(format!("watched-{number}/"));
        Simulated::spawn(async move { while changes.next().await.is_some() {} });
    }
    sim.run_until(MINUTE, || map.is_open());

    let mut costs = Costs::default();
    let write = |number: u32| (map.set("flag", &number.to_string()), sim.run_for(Duration::from_millis(1)));
    costs.add("set", time(write));
    Ok(costs)
}
