//! What tests need when they move from real sockets, or from another library, to a network in memory.

use std::time::Duration;

use tidings_tokio::Cluster;
use tidings_tokio::network::MemoryNetwork;
use tokio::time::{sleep, timeout};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn automatic_addresses_are_those_of_the_network() {
    let network = MemoryNetwork::new();
    let seed = Cluster::builder("seed").network(network.host("seed")).start().await.unwrap();

    for (number, setting) in (2..).zip(["auto", "interface:eth0", "network:10.0.0.0/8"]) {
        let builder = Cluster::builder(format!("node-{number}")).network(network.host(setting)).seed(seed.local_addr());
        let node = builder.listen("0.0.0.0:7000").advertise(setting).start().await.unwrap();
        sleep(MINUTE).await;

        assert_eq!(node.id().gossip_advertise_addr().to_string(), format!("10.0.0.{number}:7000"));
        assert!(seed.is_live(&node.id()), "{setting}");
    }
}

#[tokio::test(start_paused = true)]
async fn loopback_seed_on_another_host_gets_a_hint() {
    let network = MemoryNetwork::new();
    let _seed = Cluster::builder("a").network(network.host("a")).listen("127.0.0.1:7001").start().await.unwrap();
    let builder = Cluster::builder("b").network(network.host("b")).listen("127.0.0.1:7002");
    let node = builder.seed("127.0.0.1:7001").start().await.unwrap();

    let error = node.wait_until_synced(MINUTE).await.unwrap_err().to_string();
    assert!(error.contains("each host of a MemoryNetwork has its own loopback addresses"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn wait_until_stopped_ends_with_the_node_and_does_not_stop_it() {
    let network = MemoryNetwork::new();
    let builder = || Cluster::builder("a").network(network.host("a"));
    let node = builder().start().await.unwrap();
    assert!(timeout(MINUTE, node.wait_until_stopped()).await.is_err());
    assert!(node.is_running());

    let leaving = node.clone();
    tokio::spawn(async move { leaving.leave().await });
    timeout(MINUTE, node.wait_until_stopped()).await.unwrap();
    builder().start().await.expect("the port is free");
}
