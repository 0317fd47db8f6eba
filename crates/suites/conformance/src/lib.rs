//! What every runtime's driver must do, as scenarios that are written once.
//!
//! A runtime crate calls [`tests!`], which makes a test of each scenario. A scenario panics where the driver fails it. All wait for what they expect, with a generous deadline; none takes a fixed sleep as proof.
//!
//! The hostile peers are written on the same [`Runtime`], so that they exercise it too.

mod list;
mod peer;
mod resolver;
mod wait;

pub mod addresses;
pub mod certificates;
pub mod datagrams;
pub mod events;
pub mod forming;
pub mod history;
pub mod hooks;
pub mod hostile;
pub mod joining;
pub mod kept;
pub mod key;
pub mod lifecycle;
pub mod limits;
pub mod messages;
pub mod names;
pub mod recording;
pub mod seeds;
pub mod tls;
pub mod tls_refused;
pub mod waiting;
pub mod writing;

use std::time::Duration;

use tidings_driver::{Builder, Cluster, Runtime, Transport};

/// The id of a test's own cluster: its name, which is that of the thread that it runs on. Tests run side by side, and the port
/// of a node that has ended may be given to a node of another test next.
fn cluster_id() -> String {
    std::thread::current().name().unwrap_or("conformance").to_owned()
}

/// A node on a port of its own, with rounds fast enough for a test.
fn node<R: Runtime>(name: &str) -> Builder<R> {
    let builder = Cluster::builder(name).cluster_id(cluster_id()).gossip_interval(Duration::from_millis(50));
    key::COMMON.with_borrow(|key| match key {
        Some(key) => builder.key_file(key.path()).transport(Transport::Udp),
        None => builder,
    })
}

/// As [`node`], started.
async fn started<R: Runtime>(name: &str) -> Cluster<R> {
    start(node(name)).await
}

async fn start<R: Runtime>(builder: Builder<R>) -> Cluster<R> {
    builder.start().await.unwrap_or_else(|error| panic!("the node does not start: {error}"))
}

/// Two nodes that see each other alive.
async fn pair<R: Runtime>() -> (Cluster<R>, Cluster<R>) {
    let first = started::<R>("first").await;
    let second = start(node::<R>("second").seed(first.local_addr().to_string())).await;
    wait::until::<R>("both nodes are alive at both", || sees(&first, &second) && sees(&second, &first)).await;
    (first, second)
}

fn sees<R: Runtime>(observer: &Cluster<R>, other: &Cluster<R>) -> bool {
    observer.live_nodes().contains(&other.id())
}

/// What `observer` holds of a key of `owner`'s.
fn value_at<R: Runtime>(observer: &Cluster<R>, owner: &Cluster<R>, key: &str) -> Option<String> {
    observer.node_state(&owner.id())?.get(key).map(str::to_owned)
}
