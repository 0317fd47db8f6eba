//! Conformance scenarios that the driver must pass on every runtime.
//!
//! [`tests!`] generates a test for each scenario, and [`simulated_tests!`] and [`adapter_tests!`] for some. A scenario
//! panics if the driver fails it. Scenarios wait for a condition with a generous deadline; none relies on a fixed sleep.
//!
//! The hostile peers run on the same [`Runtime`], so they exercise it too.

mod list;
mod peer;
mod resolver;

pub mod addresses;
pub mod certificates;
pub mod datagrams;
pub mod events;
pub mod eviction;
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
pub mod mode;
pub mod names;
pub mod networks;
pub mod recording;
pub mod seeds;
pub mod shared_map;
pub mod streams;
pub mod tls;
pub mod tls_refused;
pub mod wait;
pub mod waiting;
pub mod writing;

use std::net::SocketAddr;
use std::time::Duration;

use tidings_driver::{Builder, Cluster, Runtime, Transport};
use tidings_harness::free_port;

use crate::mode::is_virtual_time;

/// Returns a cluster id unique to the current test: the name of its thread.
fn cluster_id() -> String {
    std::thread::current().name().unwrap_or("conformance").to_owned()
}

/// Returns a loopback address that no other test gets, even after its node has stopped.
fn own_address() -> SocketAddr {
    let port = if is_virtual_time() { 0 } else { free_port().expect("a free port") };
    SocketAddr::from(([127, 0, 0, 1], port))
}

/// Returns a builder for an unencrypted node on real sockets, with the test's own cluster id and a port that no other test
/// gets.
pub fn real_node<R: Runtime>(name: &str) -> Builder<R> {
    Cluster::builder(name)
        .allow_plaintext(true)
        .cluster_id(cluster_id())
        .listen(("127.0.0.1", free_port().expect("a free port")))
}

/// Returns a builder for a node in the test's cluster, with 50 ms gossip rounds.
fn node<R: Runtime>(name: &str) -> Builder<R> {
    unbound_node(name).listen(own_address())
}

/// Like [`node`], but the system or the node's network chooses the address.
fn unbound_node<R: Runtime>(name: &str) -> Builder<R> {
    let builder = Cluster::builder(name).cluster_id(cluster_id()).gossip_interval(Duration::from_millis(50));
    key::COMMON.with_borrow(|key| match key {
        Some(key) => builder.key_file(key.path()).transport(Transport::Udp),
        None => builder.allow_plaintext(true),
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

/// Asserts, in virtual time, that none of these nodes has declared a member dead.
#[track_caller]
fn assert_no_deaths<'a, R: Runtime>(nodes: impl IntoIterator<Item = &'a Cluster<R>>) {
    if is_virtual_time() {
        for node in nodes {
            assert_eq!(node.stats().events.died, 0, "{}: {:?}", node.name(), node.stats());
        }
    }
}

/// Returns the value of `owner`'s key as `observer` sees it.
fn value_at<R: Runtime>(observer: &Cluster<R>, owner: &Cluster<R>, key: &str) -> Option<String> {
    observer.node_state(&owner.id())?.get(key).map(str::to_owned)
}
