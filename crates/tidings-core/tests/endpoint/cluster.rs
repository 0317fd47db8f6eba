//! Clusters of endpoints.

use std::time::Duration;

use proptest::prelude::*;
use tidings_core::Channels::{SecuredStreams, Streams, StreamsAndDatagrams};
use tidings_core::internal::Input;
use tidings_core::{
    Bytes, Config, Endpoint, EndpointConfig, EventKind, Instant, Keys, Lifetime, NodeId, Outcome, Output, Response,
    RotationError, TestNetwork, Warning,
};

use crate::common::{SECOND, add, address, events, formed, keys, live, network, random, run_in_pieces, warnings};

/// Writes a value at the first member, checks that it reaches all, and returns the traffic. Reads have the sizes in `cuts`.
fn replicate(net: &mut TestNetwork, value: &str, cuts: &[usize]) -> Vec<Bytes> {
    let now = net.now();
    net[0].node_mut().set(now, "key", value, Lifetime::Forever).unwrap();
    let sent = run_in_pieces(net, SECOND * 3, cuts);
    for endpoint in net.running() {
        assert!(endpoint.node().member(net.now(), "n0").unwrap().get("key") == Some(value));
    }
    sent
}

fn assert_untroubled(net: &TestNetwork) {
    for host in 0..3 {
        assert_eq!(warnings(net, host), []);
        assert!(!events(net, host).iter().any(|event| matches!(event, EventKind::NodeSuspected { .. })));
    }
}

#[test]
fn values_arrive_on_all_channels_encrypted_if_keyed() {
    for channels in [StreamsAndDatagrams, Streams, SecuredStreams] {
        for keys in [None, Some(keys("1"))] {
            let mut net = formed(1, channels, keys.clone());
            let sent = [1, 10_000].map(|times| replicate(&mut net, &"secret".repeat(times), &[])).concat();
            let is_readable = sent.iter().any(|bytes| bytes.windows(6).any(|part| part == b"secret"));
            assert_eq!(is_readable, keys.is_none());
            assert_untroubled(&net);
        }
    }
}

#[test]
fn quiet_cluster_opens_few_connections() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = formed(1, channels, Some(keys("1")));
        let before = *net[1].node().stats();
        net.run_for(SECOND * 60);
        let after = net[1].node().stats();
        assert!(after.exchanges_completed >= before.exchanges_completed + 60);
        assert_eq!(after.exchanges_failed, before.exchanges_failed);
        assert!(after.connections_opened <= before.connections_opened + 3, "{channels:?}: {after:?}");
    }
}

#[test]
fn killed_member_is_dead_within_two_and_a_half_seconds() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = formed(1, channels, Some(keys("1")));
        net.crash(2);
        net.run_for(Duration::from_millis(2_500));
        assert_eq!(live(&net), [2, 2], "{channels:?}");
    }
}

#[test]
fn late_timer_makes_the_node_busy() {
    let mut net = formed(1, StreamsAndDatagrams, None);
    let (now, endpoint) = (net.now(), &mut net[0]);
    assert_eq!(endpoint.node().busy_since(now), None);
    let late = endpoint.poll_timeout() + Duration::from_millis(500);
    endpoint.handle_timeout(late);
    assert!(endpoint.node().busy_since(late).is_some());
}

#[test]
fn leaving_member_is_seen_as_left() {
    let mut net = formed(1, Streams, Some(keys("1")));
    let now = net.now();
    net[2].node_mut().leave(now);
    net.run_for(Duration::from_millis(500));
    assert!(events(&net, 2).contains(&EventKind::LeaveFinished { notified: 2, missing: 0 }));
    assert_eq!(net[0].node().left_nodes().len(), 1);
}

#[test]
fn cluster_gets_a_key_and_rotates_it_without_a_suspicion() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = formed(1, channels, None);
        let now = net.now();
        let refused = net[0].set_keys(now, keys("1"));
        assert!(matches!(refused, Err(RotationError::CutsOff { members }) if members.len() == 2));
        assert!(net[0].keys().is_none());
        for step in ["- 1", "1 -", "1", "1 2", "2 1", "2"] {
            for index in 0..3 {
                let now = net.now();
                net[index].set_keys(now, keys(step)).unwrap();
                replicate(&mut net, &format!("{step} at {index}"), &[]);
            }
        }
        assert_untroubled(&net);
    }
}

#[test]
fn forced_rotation_ends_the_kept_connections_of_the_old_key() {
    let mut net = formed(1, Streams, Some(keys("1")));
    assert!(!net.connections(2).is_empty());
    for host in 0..2 {
        let now = net.now();
        net[host].force_set_keys(now, keys("2")).unwrap();
    }
    net.run_for(SECOND * 30);
    assert_eq!(live(&net), [2, 2, 1]);
}

/// With completion-based I/O, the peer's answer and its end may be reported before the write that caused them.
#[test]
fn writes_may_be_confirmed_after_their_answers() {
    let mut net = network(1);
    add(&mut net, Streams, Some(keys("1")));
    add(&mut net, Streams, Some(keys("1")));
    while net.now() < Instant::from_secs(10) {
        let flights = net.flights();
        let other = flights.iter().position(|flight| !matches!(flight.input, Input::Written(_)));
        match flights.remove(other.unwrap_or(flights.len().saturating_sub(1))) {
            Some(flight) => net.deliver(flight),
            None => net.tick(Instant::FAR_FUTURE),
        }
    }
    assert_eq!(live(&net), [2, 2]);
    assert_eq!(net[1].node().stats().exchanges_failed, 0);
}

#[test]
fn seed_that_refuses_or_is_silent_is_reported() {
    for outcome in [Outcome::Refused, Outcome::TimedOut] {
        let mut net = network(1);
        add(&mut net, StreamsAndDatagrams, None);
        add(&mut net, StreamsAndDatagrams, None);
        net.crash(0);
        if outcome == Outcome::TimedOut {
            net.partition([0], [1]);
        }
        net.run_for(SECOND * 5);
        assert_eq!(warnings(&net, 1).first(), Some(&Warning::Seed(outcome)));
    }
}

/// The cuts look like congestion, and the jitter like a queue.
#[test]
fn jitter_does_not_slow_detection_for_long_after_a_flap() {
    for seed in 0..3 {
        let mut net = network(seed);
        net.set_latency(SECOND / 1_000..=SECOND / 12);
        (0..6).for_each(|_| add(&mut net, StreamsAndDatagrams, None));
        net.run_for(SECOND * 15);
        for step in 0..9 {
            net.partition([step % 6, (step + 1) % 6], 0..6);
            net.run_for(SECOND * 3 / 2);
            net.heal();
        }

        net.run_for(SECOND * 180);
        net.partition([5], 0..5);
        net.crash(5);
        net.run_until(SECOND * 10, |net| live(net) == [5; 5]);
    }
}

#[test]
fn driver_with_only_udp_is_told_to_connect() {
    let mut net = network(1);
    add(&mut net, StreamsAndDatagrams, None);
    add(&mut net, StreamsAndDatagrams, None);
    net.run_until(SECOND * 5, |net| {
        net.flights().retain(|flight| matches!(flight.input, Input::Datagram(_)));
        !warnings(net, 1).is_empty()
    });
    let warning = warnings(&net, 1)[0].to_string();
    assert!(warning.contains("UDP alone") && warning.contains("Output::Connect"), "{warning}");
}

fn alone() -> EndpointConfig {
    let mut config = EndpointConfig::new(Config::new(NodeId::new("alone", 1, address(0).into())));
    config.allow_plaintext = true;
    config
}

#[test]
fn end_of_a_query_is_an_output() {
    let mut endpoint = Endpoint::new(alone(), Instant::ZERO, random(1)).unwrap();
    let query = endpoint.node_mut().query(Instant::ZERO, b"?", Duration::from_secs(1)).unwrap();
    let later = Instant::from_secs(2);
    endpoint.handle_timeout(later);
    let outputs: Vec<_> = std::iter::from_fn(|| endpoint.poll_output(later)).collect();
    assert!(outputs.contains(&Output::Response(Response::QueryEnded { query })), "{outputs:?}");
}

#[test]
fn datagram_size_out_of_range_is_refused() {
    for (bytes, is_valid) in [(0, false), (255, false), (256, true), (65_507, true), (65_508, false)] {
        let mut config = alone();
        config.max_datagram_bytes = bytes;
        let error = Endpoint::new(config, Instant::ZERO, random(1)).err();
        assert_eq!(error.map(|error| error.field), if is_valid { None } else { Some("max_datagram_bytes") });
    }
}

/// Returns all that two members send while they meet and replicate a value.
fn traffic(seed: u64, keys: Option<Keys>, cuts: &[usize]) -> Vec<Bytes> {
    let mut net = network(seed);
    add(&mut net, StreamsAndDatagrams, keys.clone());
    add(&mut net, StreamsAndDatagrams, keys);
    [run_in_pieces(&mut net, SECOND * 3, cuts), replicate(&mut net, &"x".repeat(5_000), cuts)].concat()
}

#[test]
fn same_seed_gives_the_same_encrypted_bytes() {
    let first = traffic(1, Some(keys("1")), &[]);
    assert_eq!(first, traffic(1, Some(keys("1")), &[]));
    assert!(traffic(2, Some(keys("1")), &[]).iter().all(|bytes| !first.contains(bytes)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn cutting_the_streams_changes_no_output(has_key: bool, cuts in prop::collection::vec(1..100_usize, 1..8)) {
        let keys = if has_key { Some(keys("1")) } else { None };
        prop_assert_eq!(traffic(1, keys.clone(), &cuts), traffic(1, keys, &[]));
    }
}
