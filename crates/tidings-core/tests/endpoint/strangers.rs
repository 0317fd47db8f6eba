//! Peers that must stay out, or that misbehave.

use std::time::Duration;

use tidings_core::Channels::{SecuredStreams, Streams, StreamsAndDatagrams};
use tidings_core::internal::{Flight, Input};
use tidings_core::{ConnectionId, Instant, LinkError, PeerIdentity, Rejected, TestNetwork, Warning};

use crate::common::{SECOND, add, address, certificate, config, formed, keys, live, network, node_id, start, warnings};

fn read(net: &mut TestNetwork, host: usize, connection: ConnectionId, bytes: &[u8]) {
    let now = net.now();
    net[host].handle_read(now, connection, bytes);
}

#[test]
fn refused_key_is_reported_on_both_sides() {
    for (ours, theirs, we_hear, they_hear) in [
        (Some("1"), Some("2"), "does not accept", LinkError::KeyRefused),
        (Some("1"), None, "uses no key", LinkError::Closed),
        (None, Some("1"), "this node has none", LinkError::HandshakeEnded),
    ] {
        let mut net = network(1);
        add(&mut net, StreamsAndDatagrams, ours.map(keys));
        add(&mut net, StreamsAndDatagrams, theirs.map(keys));
        net.run_for(SECOND * 5);
        assert_eq!(live(&net), [1, 1]);
        assert!(warnings(&net, 0)[0].to_string().contains(we_hear), "{:?}", warnings(&net, 0));
        assert_eq!(warnings(&net, 1)[0], Warning::Link(they_hear));
    }
}

/// The stranger knows the member, so it sends datagrams. They would be answered if the streams were not secured.
#[test]
fn stranger_cannot_bypass_secured_streams() {
    for (channels, is_admitted) in [(StreamsAndDatagrams, true), (SecuredStreams, false)] {
        let mut net = network(1);
        add(&mut net, StreamsAndDatagrams, None);
        add(&mut net, StreamsAndDatagrams, None);
        net.run_for(SECOND * 5);

        net.set_identity(1, certificate("somebody-else"));
        start(&mut net, config(node_id(0), channels, None));
        net.run_for(SECOND * 10);
        assert_eq!(net[0].node().member(net.now(), "n1").is_some(), is_admitted);
        assert_eq!(net[0].node().stats().datagrams_received > 0, is_admitted);
        assert_eq!(net[0].datagrams_refused() == 0, is_admitted);
        let was_caught = warnings(&net, 0).iter().any(|it| matches!(it, Warning::Packet(Rejected::WrongName { .. })));
        assert_eq!(was_caught, !is_admitted, "{:?}", warnings(&net, 0));
    }
}

#[test]
fn missing_or_unexpected_identity_closes_the_connection() {
    for (channels, identity) in [
        (SecuredStreams, None),
        (SecuredStreams, Some(PeerIdentity::Plaintext)),
        (StreamsAndDatagrams, Some(certificate("n1"))),
    ] {
        let mut net = network(1);
        add(&mut net, channels, None);
        let id = net.accept(0, address(99)).unwrap();
        if let Some(identity) = identity {
            let now = net.now();
            net[0].handle_secured(now, id, identity);
        }
        read(&mut net, 0, id, &[0]);
        assert!(!net.connections(0).contains(&id));
        assert!(matches!(warnings(&net, 0)[..], [Warning::Misuse(_)]));
    }
}

#[test]
fn silent_connections_are_limited_and_timed_out() {
    let mut net = network(1);
    add(&mut net, Streams, Some(keys("1")));
    let accepted = (0..1_000).filter_map(|_| net.accept(0, address(99))).count();
    assert_eq!(accepted, net[0].node().config().limits.max_accepted_exchanges_per_ip);
    net.run_for(SECOND * 4);
    assert!(net.connections(0).is_empty());
}

#[test]
fn refused_peer_has_a_second_to_read_the_refusal() {
    let mut net = network(1);
    add(&mut net, Streams, Some(keys("1")));
    let id = net.accept(0, address(99)).unwrap();
    read(&mut net, 0, id, &[b"tdk1".as_slice(), &[7; 48]].concat());
    net.run_for(Duration::from_millis(990));
    assert!(net.connections(0).contains(&id));
    net.run_for(Duration::from_millis(20));
    assert!(!net.connections(0).contains(&id));
}

#[test]
fn peer_that_writes_without_reading_is_cut_off() {
    let mut net = formed(1, Streams, None);
    let (index, id) = loop {
        match net.flights().pop_front() {
            Some(Flight { to, input: Input::Written(id), .. }) => break (to, id),
            Some(flight) => net.deliver(flight),
            None => net.tick(Instant::FAR_FUTURE),
        }
    };
    let limit = 3 * net[index].node().config().limits.decode.max_packet_bytes;
    read(&mut net, index, id, &vec![0; limit]);
    assert!(net.connections(index).contains(&id), "nothing is parsed during a write");
    read(&mut net, index, id, &[0]);
    assert!(!net.connections(index).contains(&id));
}
