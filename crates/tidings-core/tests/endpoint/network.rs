//! The faults of `TestNetwork` itself.

use std::time::Duration;

use tidings_core::Channels::{SecuredStreams, Streams, StreamsAndDatagrams};
use tidings_core::test_network::Input;
use tidings_core::{Address, Config, EndpointConfig, Lifetime, NodeId, Output, TestNetwork};

use crate::common::{SECOND, add, config, formed, keys, live, start, warnings};

const MINUTE: Duration = Duration::from_secs(60);

fn set(net: &mut TestNetwork, host: usize, value: &str) {
    let now = net.now();
    net[host].node_mut().set(now, "key", value, Lifetime::Forever).unwrap();
}

fn all_hold(net: &TestNetwork, owner: &str, value: &str) -> bool {
    net.running().all(|it| it.node().member(net.now(), owner).is_some_and(|owner| owner.get("key") == Some(value)))
}

fn restart(net: &mut TestNetwork, host: usize) {
    let id = net[host].node().id();
    let next = NodeId::new(id.name(), id.generation_id() + 1, id.gossip_advertise_addr().clone());
    assert_eq!(start(net, config(next, Streams, None)), host);
}

#[test]
fn seed_decides_a_run_with_all_faults() {
    let outputs = |seed| {
        let mut net = TestNetwork::new(seed);
        net.set_loss(0.2);
        for _ in 0..4 {
            add(&mut net, StreamsAndDatagrams, None);
        }
        net.run_until(MINUTE, |net| live(net) == [4; 4]);
        net.partition([0], 1..4);
        net.crash(3);
        net.run_until(MINUTE, |net| live(net) == [1, 2, 2]);
        net.heal();
        net.run_until(MINUTE, |net| live(net) == [3; 3]);
        net.take_outputs(1)
    };
    assert_eq!(outputs(1), outputs(1));
    assert_ne!(outputs(1), outputs(2));
}

/// With a key, a gap or a swap in a stream causes a warning.
#[test]
fn loss_and_latency_delay_a_stream_and_keep_it_whole() {
    let time_taken = |loss| {
        let mut net = formed(1, Streams, Some(keys("1")));
        let start = net.now();
        net.set_latency(Duration::ZERO..=SECOND / 20);
        net.set_loss(loss);
        for length in 5_000..5_020 {
            let value = "x".repeat(length);
            set(&mut net, 0, &value);
            net.run_until(MINUTE, |net| all_hold(net, "n0", &value));
        }
        for host in 0..3 {
            assert_eq!(warnings(&net, host), []);
        }
        net.now().saturating_duration_since(start)
    };
    assert!(time_taken(0.3) > time_taken(0.0));
}

/// Runs until the bytes of a message from the host 1 are on their way to the host 0.
fn with_message_on_its_way(seed: u64) -> TestNetwork {
    let mut net = formed(seed, Streams, None);
    net.set_latency(Duration::ZERO..=SECOND / 20);
    let (now, to) = (net.now(), net[0].node().id().clone());
    net[1].node_mut().send(now, &to, &[7; 2_000]).unwrap();
    net.run_until(SECOND, |net| {
        net.flights().iter().any(|flight| matches!(&flight.input, Input::Read(_, bytes) if bytes.len() > 2_000))
    });
    net
}

#[test]
fn end_of_a_stream_does_not_overtake_its_bytes() {
    for seed in 0..12 {
        let mut net = with_message_on_its_way(seed);
        net.set_loss(0.5);
        net.crash(1);
        net.run_until(MINUTE, |net| net[0].node().unread_messages() == 1);
    }
}

#[test]
fn partition_holds_up_bytes_on_their_way_until_their_sender_is_gone() {
    for is_gone in [false, true] {
        let mut net = with_message_on_its_way(1);
        net.partition([1], [0, 2]);
        if is_gone {
            net.crash(1);
        }
        net.run_for(SECOND / 4);
        assert_eq!(net[0].node().unread_messages(), 0);
        net.heal();
        net.run_for(SECOND / 4);
        assert_eq!(net[0].node().unread_messages(), usize::from(!is_gone));
    }
}

#[test]
fn restarted_endpoint_gets_nothing_from_the_old_connections() {
    let mut net = with_message_on_its_way(1);
    restart(&mut net, 0);
    assert!(!net.flights().iter().any(|flight| flight.to == 0 && matches!(flight.input, Input::Read(..))));
    set(&mut net, 0, "new");
    net.run_until(MINUTE, |net| all_hold(net, "n0", "new"));
}

#[test]
fn restart_does_not_end_a_partition() {
    let mut net = formed(1, Streams, None);
    net.partition([2], [0, 1]);
    restart(&mut net, 2);
    net.run_for(SECOND * 20);
    assert_eq!(live(&net), [2, 2, 1]);
}

#[test]
fn hosts_may_advertise_names_and_lack_certificates() {
    for channels in [StreamsAndDatagrams, SecuredStreams] {
        let mut net = TestNetwork::new(1);
        for name in ["db", "web"] {
            let mut config = EndpointConfig::new(Config::new(NodeId::new(name, 1, Address::new(name, 7000))));
            config.node.seeds = vec![Address::new("db", 7000)];
            config.channels = channels;
            start(&mut net, config);
        }
        net.run_for(SECOND * 10);
        assert_eq!(live(&net), [2, 2]);

        let before = *net[1].node().stats();
        net.run_for(SECOND * 10);
        let after = net[1].node().stats();
        assert_eq!(after.datagrams_received > before.datagrams_received, channels == StreamsAndDatagrams);
        assert_eq!((after.datagrams_unanswered, after.exchanges_failed), (before.datagrams_unanswered, 0));
    }
}

#[test]
fn program_can_react_to_its_outputs() {
    let mut net = formed(1, StreamsAndDatagrams, None);
    net.take_outputs(1);
    assert_eq!(net.outputs(1), []);
    set(&mut net, 0, "ping");
    net.run_until(SECOND / 2, |net| {
        if net.take_outputs(1).iter().any(|output| matches!(output, Output::Event(_))) {
            set(net, 1, "pong");
        }
        all_hold(net, "n1", "pong")
    });
}

#[test]
#[should_panic(expected = "seed: 7")]
fn endless_wait_on_an_empty_network_fails_and_names_the_seed() {
    TestNetwork::new(7).run_until(Duration::MAX, |_| false);
}
