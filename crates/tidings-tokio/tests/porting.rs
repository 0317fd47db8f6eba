//! What tests need when they move from real sockets, or from another library, to a network in memory.

use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use tidings_sim::runtime::{Builder, Cluster, Sim};
use tidings_tokio::network::MemoryNetwork;

const MINUTE: Duration = Duration::from_secs(60);

fn start(sim: &mut Sim, builder: Builder) -> Cluster {
    sim.block_on(MINUTE, builder.start()).expect("the node starts")
}

#[test]
fn automatic_addresses_are_those_of_the_network() {
    let mut sim = Sim::new(1);
    let network = MemoryNetwork::new();
    let seed = start(&mut sim, Cluster::builder("seed").network(network.host("seed")));

    for (number, setting) in (2..).zip(["auto", "interface:eth0", "network:10.0.0.0/8"]) {
        let builder = Cluster::builder(format!("node-{number}")).network(network.host(setting)).seed(seed.local_addr());
        let node = start(&mut sim, builder.listen("0.0.0.0:7000").advertise(setting));
        sim.run_for(MINUTE);

        assert_eq!(node.id().gossip_advertise_addr().to_string(), format!("10.0.0.{number}:7000"));
        assert!(seed.is_live(&node.id()), "{setting}");
    }
}

#[test]
fn loopback_seed_on_another_host_gets_a_hint() {
    let mut sim = Sim::new(1);
    let network = MemoryNetwork::new();
    let _seed = start(&mut sim, Cluster::builder("a").network(network.host("a")).listen("127.0.0.1:7001"));
    let builder = Cluster::builder("b").network(network.host("b")).listen("127.0.0.1:7002");
    let node = start(&mut sim, builder.seed("127.0.0.1:7001"));

    let error = sim.block_on(2 * MINUTE, async move { node.wait_until_synced(MINUTE).await }).unwrap_err().to_string();
    assert!(error.contains("each host of a MemoryNetwork has its own loopback addresses"), "{error}");
}

#[test]
fn wait_until_stopped_ends_with_the_node_and_does_not_stop_it() {
    let mut sim = Sim::new(1);
    let network = MemoryNetwork::new();
    let builder = || Cluster::builder("a").network(network.host("a"));
    let node = start(&mut sim, builder());

    sim.block_on(MINUTE, async move {
        let mut stopped = pin!(node.wait_until_stopped());
        assert!(stopped.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() && node.is_running());

        tokio::join!(stopped, node.leave());
    });
    // The port is free.
    drop(start(&mut sim, builder()));
}
