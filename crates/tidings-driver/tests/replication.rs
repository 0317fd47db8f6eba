//! What the manual promises about key-values, checked through the methods of `Cluster`.

mod arrival;
mod batches;
mod copies;
mod deletions;
mod duplicates;
mod ended;
mod room;
mod shutdown;
mod subscribers;

use std::cell::RefCell;
use std::future::pending;
use std::rc::Rc;

use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::{MINUTE, SECOND};

/// Starts a node on a host of the same name. Its seed is the host `a`.
fn start_with(sim: &mut Sim, name: &str, configure: impl Fn(Builder) -> Builder + 'static) -> Cluster {
    let started = Rc::new(RefCell::new(None));
    let slot = Rc::clone(&started);
    let host = name.to_owned();
    sim.host(name, move || {
        let builder = configure(Cluster::builder(&host).listen(format!("{host}:7000")).seed("a:7000"));
        let slot = Rc::clone(&slot);
        async move {
            let node = builder.start().await.expect("the node starts");
            slot.replace(Some(node.clone()));
            pending::<()>().await;
        }
    });
    sim.run_until(MINUTE, || started.borrow().is_some());
    started.take().expect("the node has started")
}

fn start(sim: &mut Sim, name: &str) -> Cluster {
    start_with(sim, name, |builder| builder)
}

/// Starts a node for each name, and runs the cluster until it is quiet.
fn quiet_cluster<const N: usize>(sim: &mut Sim, names: [&str; N]) -> [Cluster; N] {
    let nodes = names.map(|name| start(sim, name));
    sim.run_for(25 * SECOND);
    assert!(nodes.iter().all(|node| node.live_nodes().len() == N));
    nodes
}

/// Writes `count` values of `bytes` each.
fn fill(owner: &Cluster, count: usize, bytes: usize) {
    for key in 0..count {
        owner.set(format!("key{key}"), "v".repeat(bytes)).expect("the value is within the limits");
    }
}

/// Returns the version up to which `reader` has a complete copy of the key-values of `owner`.
fn held(reader: &Cluster, owner: &Cluster) -> u64 {
    reader.node_state(&owner.id()).map_or(0, |state| state.max_version())
}

fn has_all(reader: &Cluster, owner: &Cluster) -> bool {
    held(reader, owner) == owner.version()
}

fn lists_as_live(node: &Cluster, other: &Cluster) -> bool {
    node.member(other.name()).is_some_and(|member| member.is_live())
}
