//! The heap of an endpoint, and what the example's README says of it.

use tidings_core::Limit;
use tidings_core::internal::NodeIo;

use crate::device::fit_small_device;
use crate::net::{Host, Net, SECOND, usual};

const MANUAL: &str = include_str!("../../../examples/embassy/README.md");

/// Returns the bound that the manual states.
pub(crate) fn bound(host: &Host) -> usize {
    let node = host.node();
    let limits = &node.config().limits;
    let own = node.node_state(node.id()).unwrap().iter().map(|(key, value)| key.len() + value.value.len());
    let own: usize = own.map(|len| len + tidings_core::ENTRY_OVERHEAD).sum();

    20_000
        + 2_000 * limits.max_nodes
        + 300 * limits.max_forgotten_nodes
        + limits.max_state_bytes
        + own
        + limits.max_queued_event_bytes
        + limits.max_queued_message_bytes
        + 150 * limits.decode.max_key_values
        + 3 * limits.decode.max_packet_bytes
        + (3_000 + limits.decode.max_packet_bytes) * host.most_connections
}

#[test]
fn manual_prints_the_settings_of_the_example() {
    let example = include_str!("../../../examples/embassy/src/limits.rs");
    let (_, function) = example.split_once("pub(crate) ").unwrap();
    assert!(MANUAL.contains(function), "the example's README lacks\n{function}");
}

#[test]
fn printed_settings_bound_the_heap_beside_large_members() {
    let mut net = Net::encrypted(1);
    (0..3).for_each(|host| net.add(usual(host)));
    net.fill(0, 2_000, 50);
    net.fill(1, 500, 0);
    net.set(2, "large", 60_000);
    net.run_for(SECOND * 3);

    let mut config = usual(3);
    fit_small_device(&mut config.node);
    net.add(config);
    for second in 0..70 {
        net.set(3, "uptime", second);
        net.run_for(SECOND);
    }

    let device = &net.hosts[3];
    println!("held {}, peak {}, bound {}", device.heap(), device.peak_heap, bound(device));
    assert!(device.peak_heap < 80_000);
    assert_eq!((device.node().live_nodes().len(), device.node().stats().events_dropped), (4, 0));
    let limits: Vec<Limit> = device.node().kept_out(net.now).iter().map(|kept_out| kept_out.limit).collect();
    assert_eq!(limits, [Limit::StateBytesPerNode, Limit::StateBytesPerNode, Limit::PacketBytes]);
    assert_eq!(device.warnings.len(), 2, "{:?}", device.warnings);
}

#[test]
fn several_longest_packets_at_once_fit_in_the_heap_of_the_device() {
    let mut net = Net::encrypted(1);
    for host in 0..3 {
        net.add(usual(host));
        net.set(host, "long", 7_400);
    }
    net.run_for(SECOND * 3);

    let mut config = usual(3);
    fit_small_device(&mut config.node);
    net.add(config);
    net.run_until(SECOND * 3, |net| net.hosts[3].node().is_synced()).expect("synced");
    println!("with long values: peak {}", net.hosts[3].peak_heap);
    assert!(net.hosts[3].peak_heap < 80_000);
}

#[test]
fn idle_endpoint_keeps_no_record_of_its_exchanges() {
    let mut net = Net::new(1);
    (0..3).for_each(|host| net.add(usual(host)));
    net.run_for(SECOND * 25);
    let before = net.hosts[0].heap();
    net.run_for(SECOND * 60);
    println!("held {before}, and a minute later {}", net.hosts[0].heap());
    assert!(net.hosts[0].heap() < before + 4_000);
    net.command(0, |node, _| assert_eq!(node.poll_carried(), None));
}
