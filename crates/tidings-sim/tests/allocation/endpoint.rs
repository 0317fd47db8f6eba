//! Measures the heap of an `Endpoint`, for those who run one on a small device.

use std::mem;
use std::time::Duration;

use allocation_counter::measure;
use tidings_core::{Address, Config, Endpoint, EndpointConfig, Instant, Lifetime, NodeId, TestNetwork};

const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
const KEY_VALUES: usize = 10;
const SECOND: Duration = Duration::from_secs(1);

/// The heap of one endpoint, in bytes.
struct Heap {
    /// What the largest endpoint holds at the end.
    held: u64,
    /// The peak of the whole cluster, with the packets in flight, divided among its members.
    peak: u64,
}

fn endpoint(network: &mut TestNetwork, number: usize) -> Endpoint {
    let name = format!("node-{number}");
    let mut config = EndpointConfig::new(Config::new(NodeId::new(&*name, 1, Address::new(&*name, 7000))));
    config.node.seeds = vec![Address::new("node-0", 7000)];
    config.keys = Some(KEY.parse().expect("a valid key"));

    let now = network.now();
    let mut endpoint = Endpoint::new(config, now, network.random()).expect("valid settings");
    (0..KEY_VALUES).for_each(|key| write(&mut endpoint, now, key, 0));
    endpoint
}

/// Sets a key-value of 50 bytes.
fn write(endpoint: &mut Endpoint, now: Instant, key: usize, value: usize) {
    let (key, value) = (format!("key-{key}"), format!("{value:045}"));
    endpoint.node_mut().set(now, &key, &value, Lifetime::Forever).expect("a short value");
}

/// Starts all members at once, and lets each write once a second for a minute.
fn heap_among(members: usize) -> Heap {
    let mut network = TestNetwork::new(1);
    let run = measure(|| {
        for number in 0..members {
            let endpoint = endpoint(&mut network, number);
            network.add(endpoint);
        }
        for second in 1..=60 {
            // The network keeps all events until they are taken, which would count towards the peak.
            for _ in 0..10 {
                network.run_for(SECOND / 10);
                (0..members).for_each(|host| drop(network.take_outputs(host)));
            }
            let now = network.now();
            (0..members).for_each(|host| write(&mut network[host], now, 0, second));
        }
    });

    let now = network.now();
    for endpoint in network.running() {
        let snapshot = endpoint.node().snapshot(now);
        assert_eq!(snapshot.live().filter(|member| member.get("key-9").is_some()).count(), members);
    }

    // An endpoint holds what dropping it frees. Boxing it counts the value itself too.
    let held = (0..members).map(|host| {
        let spare = endpoint(&mut network, host);
        let measured = Box::new(mem::replace(&mut network[host], spare));
        measure(|| drop(measured)).bytes_current.unsigned_abs()
    });
    Heap { held: held.max().expect("a member"), peak: run.bytes_max / members as u64 }
}

#[test]
fn endpoint_needs_little_memory() {
    println!("| members | held, kB | peak, kB |");
    for members in [3, 10, 30] {
        let Heap { held, peak } = heap_among(members);
        println!("| {members} | {} | {} |", held / 1_000, peak / 1_000);

        let limit = 80_000 + 4_000 * members as u64;
        assert!(held.max(peak) < limit, "among {members} members, an endpoint needs over {limit} bytes");
    }
}
