//! Clusters of endpoints.

use proptest::prelude::*;
use tidings_core::Channels::{SecuredStreams, Streams, StreamsAndDatagrams};
use tidings_core::{
    Bytes, Config, Endpoint, EndpointConfig, EventKind, Instant, Keys, Lifetime, NodeId, Outcome, Output, Response,
    RotationError, Warning,
};

use crate::net::{Input, Net, address, keys, random};

/// Writes a value at the first member, and checks that it reaches all.
fn replicate(net: &mut Net, value: &str) {
    net.members[0].endpoint.node_mut().set(net.now, "key", value, Lifetime::Forever).unwrap();
    net.run(3.0);
    for member in &net.members {
        assert!(member.endpoint.node().member(net.now, "n0").unwrap().get("key") == Some(value));
    }
}

fn assert_untroubled(net: &Net) {
    for member in &net.members {
        assert_eq!(member.warnings, []);
        assert!(!member.events.iter().any(|event| matches!(event, EventKind::NodeSuspected { .. })));
    }
}

#[test]
fn values_arrive_on_all_channels_encrypted_if_keyed() {
    for channels in [StreamsAndDatagrams, Streams, SecuredStreams] {
        for keys in [None, Some(keys("1"))] {
            let mut net = Net::formed(1, channels, keys.clone());
            replicate(&mut net, "secret");
            replicate(&mut net, &"secret".repeat(10_000));
            let is_readable = net.sent.iter().any(|bytes| bytes.windows(6).any(|part| part == b"secret"));
            assert_eq!(is_readable, keys.is_none());
            assert_untroubled(&net);
        }
    }
}

#[test]
fn quiet_cluster_opens_few_connections() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = Net::formed(1, channels, Some(keys("1")));
        let before = *net.members[1].endpoint.node().stats();
        net.run(60.0);
        let after = net.members[1].endpoint.node().stats();
        assert!(after.exchanges_completed >= before.exchanges_completed + 60);
        assert_eq!(after.exchanges_failed, before.exchanges_failed);
        assert!(after.connections_opened <= before.connections_opened + 3, "{channels:?}: {after:?}");
    }
}

#[test]
fn killed_member_is_dead_within_two_and_a_half_seconds() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = Net::formed(1, channels, Some(keys("1")));
        net.kill(2);
        net.run(2.5);
        assert_eq!(net.live()[..2], [2, 2], "{channels:?}");
    }
}

#[test]
fn late_timer_makes_the_node_busy() {
    let mut net = Net::formed(1, StreamsAndDatagrams, None);
    let endpoint = &mut net.members[0].endpoint;
    assert_eq!(endpoint.node().busy_since(net.now), None);
    let late = endpoint.poll_timeout() + std::time::Duration::from_millis(500);
    endpoint.handle_timeout(late);
    assert!(endpoint.node().busy_since(late).is_some());
}

#[test]
fn leaving_member_is_seen_as_left() {
    let mut net = Net::formed(1, Streams, Some(keys("1")));
    net.members[2].endpoint.node_mut().leave(net.now);
    net.run(0.5);
    assert!(net.members[2].events.contains(&EventKind::LeaveFinished { notified: 2, missing: 0 }));
    assert_eq!(net.members[0].endpoint.node().left_nodes().len(), 1);
}

#[test]
fn cluster_gets_a_key_and_rotates_it_without_a_suspicion() {
    for channels in [StreamsAndDatagrams, Streams] {
        let mut net = Net::formed(1, channels, None);
        let refused = net.members[0].endpoint.set_keys(net.now, keys("1"));
        assert!(matches!(refused, Err(RotationError::CutsOff { members }) if members.len() == 2));
        assert!(net.members[0].endpoint.keys().is_none());
        for step in ["- 1", "1 -", "1", "1 2", "2 1", "2"] {
            for index in 0..3 {
                net.members[index].endpoint.set_keys(net.now, keys(step)).unwrap();
                replicate(&mut net, &format!("{step} at {index}"));
            }
        }
        assert_untroubled(&net);
    }
}

#[test]
fn forced_rotation_ends_the_kept_connections_of_the_old_key() {
    let mut net = Net::formed(1, Streams, Some(keys("1")));
    assert!(!net.members[2].connections.is_empty());
    for member in &mut net.members[..2] {
        member.endpoint.force_set_keys(net.now, keys("2")).unwrap();
    }
    net.run(30.0);
    assert_eq!(net.live(), [2, 2, 1]);
}

/// With completion-based I/O, the peer's answer and its end may be reported before the write that caused them.
#[test]
fn writes_may_be_confirmed_after_their_answers() {
    let mut net = Net::new(1);
    net.add(Streams, Some(keys("1")));
    net.add(Streams, Some(keys("1")));
    while net.now < Instant::from_secs(10) {
        let other = net.pending.iter().position(|(_, input)| !matches!(input, Input::Written(_)));
        match net.pending.remove(other.unwrap_or(net.pending.len().saturating_sub(1))) {
            Some((index, input)) => net.deliver(index, input),
            None => net.tick(Instant::FAR_FUTURE),
        }
    }
    assert_eq!(net.live(), [2, 2]);
    assert_eq!(net.members[1].endpoint.node().stats().exchanges_failed, 0);
}

#[test]
fn seed_that_refuses_or_is_silent_is_reported() {
    for outcome in [Outcome::Refused, Outcome::TimedOut] {
        let mut net = Net::new(1);
        net.add(StreamsAndDatagrams, None);
        net.add(StreamsAndDatagrams, None);
        net.kill(0);
        if outcome == Outcome::Refused {
            net.run(5.0);
        }
        // Nothing is delivered, so dials hang.
        while net.now < Instant::from_secs(5) {
            net.tick(Instant::FAR_FUTURE);
        }
        assert_eq!(net.members[1].warnings.first(), Some(&Warning::Seed(outcome)));
    }
}

fn alone() -> EndpointConfig {
    EndpointConfig::new(Config::new(NodeId::new("alone", 1, address(0).into())))
}

#[test]
fn end_of_a_query_is_an_output() {
    let mut endpoint = Endpoint::new(alone(), Instant::ZERO, random(1)).unwrap();
    let query = endpoint.node_mut().query(Instant::ZERO, b"?", std::time::Duration::from_secs(1)).unwrap();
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
    let mut net = Net::new(seed);
    net.cuts = cuts.to_vec().into();
    net.add(StreamsAndDatagrams, keys.clone());
    net.add(StreamsAndDatagrams, keys);
    net.run(3.0);
    replicate(&mut net, &"x".repeat(5_000));
    net.sent
}

#[test]
fn same_seed_gives_the_same_encrypted_bytes() {
    let first = traffic(1, Some(keys("1")), &[usize::MAX]);
    assert_eq!(first, traffic(1, Some(keys("1")), &[usize::MAX]));
    assert!(traffic(2, Some(keys("1")), &[usize::MAX]).iter().all(|bytes| !first.contains(bytes)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn cutting_the_streams_changes_no_output(has_key: bool, cuts in prop::collection::vec(1..100_usize, 1..8)) {
        let keys = if has_key { Some(keys("1")) } else { None };
        prop_assert_eq!(traffic(1, keys.clone(), &cuts), traffic(1, keys, &[usize::MAX]));
    }
}
