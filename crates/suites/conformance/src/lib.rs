//! Conformance scenarios that the driver must pass on every runtime.
//!
//! A runtime crate calls [`tests!`], which generates a test for each scenario. A scenario panics if the driver fails
//! it. Scenarios wait for a condition with a generous deadline; none relies on a fixed sleep.
//!
//! The hostile peers run on the same [`Runtime`], so they exercise it too.

mod list;
mod peer;
mod resolver;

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
pub mod networks;
pub mod recording;
pub mod seeds;
pub mod shared_map;
pub mod tls;
pub mod tls_refused;
pub mod wait;
pub mod waiting;
pub mod writing;

use std::time::Duration;

use tidings_driver::{Builder, Cluster, Runtime, Transport};

/// Returns a cluster id unique to the current test: the name of its thread. Tests run in parallel, and a stopped node's
/// port may be reused by a node of another test.
fn cluster_id() -> String {
    std::thread::current().name().unwrap_or("conformance").to_owned()
}

/// Returns a builder for a node in the test's cluster, with 50 ms gossip rounds.
fn node<R: Runtime>(name: &str) -> Builder<R> {
    let builder = Cluster::builder(name).cluster_id(cluster_id()).gossip_interval(Duration::from_millis(50));
    key::COMMON.with_borrow(|key| match key {
        Some(key) => builder.key_file(key.path()).transport(Transport::Udp),
        None => builder,
    })
}

/// Starts a node with the defaults of [`node`].
async fn started<R: Runtime>(name: &str) -> Cluster<R> {
    start(node(name)).await
}

async fn start<R: Runtime>(builder: Builder<R>) -> Cluster<R> {
    builder.start().await.unwrap_or_else(|error| panic!("the node does not start: {error}"))
}

/// Starts two nodes and waits until they see each other as live.
async fn pair<R: Runtime>() -> (Cluster<R>, Cluster<R>) {
    let first = started::<R>("first").await;
    let second = start(node::<R>("second").seed(first.local_addr().to_string())).await;
    wait::until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    (first, second)
}

fn sees<R: Runtime>(observer: &Cluster<R>, other: &Cluster<R>) -> bool {
    observer.live_nodes().contains(&other.id())
}

/// Returns the value of `owner`'s key as `observer` sees it.
fn value_at<R: Runtime>(observer: &Cluster<R>, owner: &Cluster<R>, key: &str) -> Option<String> {
    observer.node_state(&owner.id())?.get(key).map(str::to_owned)
}
