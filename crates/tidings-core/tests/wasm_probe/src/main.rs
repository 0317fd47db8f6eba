//! Runs a seeded cluster of encrypted endpoints through packet loss, a partition, a crash and a leave.
//!
//! Natively, it prints the fingerprint of the run for each seed in its arguments. In wasm, `run.mjs` does.

use std::env;
use std::time::Duration;

use tidings_core::{Address, Config, Endpoint, EndpointConfig, Lifetime, Liveness, NodeId, TestNetwork};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const MINUTE: Duration = Duration::from_secs(60);

/// Returns a hash of every packet and timer. Panics unless the cluster does what it should.
#[unsafe(no_mangle)]
pub extern "C" fn fingerprint(seed: u64) -> u64 {
    let mut network = TestNetwork::new(seed);
    for name in NAMES {
        let mut config = EndpointConfig::new(Config::new(NodeId::new(name, 1, Address::new(name, 7000))));
        config.node.seeds = vec![Address::new("a", 7000)];
        config.keys = Some(KEY.parse().expect("a valid key"));
        let endpoint = Endpoint::new(config, network.now(), network.random()).expect("valid settings");
        network.add(endpoint);
    }
    network.set_loss(0.1);
    network.run_until(MINUTE, |network| network.running().all(|it| it.node().live_nodes().len() == NAMES.len()));

    // This value does not fit in a datagram, so it travels over connections.
    let value = "grün".repeat(2_000);
    network.partition([0, 1], [2, 3, 4]);
    let now = network.now();
    network[0].node_mut().set(now, "colour", &value, Lifetime::Forever).expect("a valid value");
    network.run_for(MINUTE / 4);
    network.heal();
    let writer = network[0].node().id().clone();
    let has_value =
        |it: &Endpoint| it.node().node_state(&writer).is_some_and(|copy| copy.get("colour") == Some(&value));
    network.run_until(MINUTE, |network| {
        network.running().all(|it| has_value(it) && it.node().live_nodes().len() == NAMES.len())
    });

    network.crash(4);
    let now = network.now();
    network[3].node_mut().leave(now);
    network.run_until(MINUTE, |network| {
        let liveness = |host: usize, name| network[host].node().member(network.now(), name).map(|it| it.liveness);
        (0..3).all(|host| liveness(host, "d") == Some(Liveness::Left) && liveness(host, "e") == Some(Liveness::Dead))
    });
    network.fingerprint()
}

fn main() {
    for seed in env::args().skip(1) {
        println!("seed {seed}: {:016x}", fingerprint(seed.parse().expect("a seed is a number")));
    }
}
