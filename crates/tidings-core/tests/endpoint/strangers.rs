//! Peers that must stay out, or that misbehave.

use tidings_core::Channels::{SecuredStreams, Streams, StreamsAndDatagrams};
use tidings_core::{Instant, LinkError, PeerIdentity, Rejected, Warning};

use crate::net::{Input, Net, certificate, keys};

#[test]
fn refused_key_is_reported_on_both_sides() {
    for (ours, theirs, we_hear, they_hear) in [
        (Some("1"), Some("2"), "does not accept", LinkError::KeyRefused),
        (Some("1"), None, "uses no key", LinkError::Closed),
        (None, Some("1"), "this node has none", LinkError::HandshakeEnded),
    ] {
        let mut net = Net::new(1);
        net.add(StreamsAndDatagrams, ours.map(keys));
        net.add(StreamsAndDatagrams, theirs.map(keys));
        net.run(5.0);
        assert_eq!(net.live(), [1, 1]);
        assert!(net.members[0].warnings[0].to_string().contains(we_hear), "{:?}", net.members[0].warnings);
        assert_eq!(net.members[1].warnings[0], Warning::Link(they_hear));
    }
}

/// The stranger knows the member, so it sends datagrams. They would be answered if the streams were not secured.
#[test]
fn stranger_cannot_bypass_secured_streams() {
    for (channels, is_admitted) in [(StreamsAndDatagrams, true), (SecuredStreams, false)] {
        let mut earlier = Net::new(1);
        earlier.add(StreamsAndDatagrams, None);
        earlier.add(StreamsAndDatagrams, None);
        earlier.run(5.0);
        let mut stranger = earlier.members.remove(1);
        stranger.identity = certificate("somebody-else");

        let mut net = Net::new(1);
        net.now = earlier.now;
        net.add(channels, None);
        net.members.push(stranger);
        net.run(10.0);
        let member = &net.members[0];
        assert_eq!(member.endpoint.node().member(net.now, "n1").is_some(), is_admitted);
        assert_eq!(member.endpoint.node().stats().datagrams_received > 0, is_admitted);
        assert_eq!(member.endpoint.datagrams_refused() == 0, is_admitted);
        let was_caught = member.warnings.iter().any(|it| matches!(it, Warning::Packet(Rejected::WrongName { .. })));
        assert_eq!(was_caught, !is_admitted, "{:?}", member.warnings);
    }
}

#[test]
fn missing_or_unexpected_identity_closes_the_connection() {
    for (channels, identity) in [
        (SecuredStreams, None),
        (SecuredStreams, Some(PeerIdentity::Plaintext)),
        (StreamsAndDatagrams, Some(certificate("n1"))),
    ] {
        let mut net = Net::new(1);
        net.add(channels, None);
        let id = net.accept(0).unwrap();
        if let Some(identity) = identity {
            net.members[0].endpoint.handle_secured(net.now, id, identity);
        }
        net.deliver(0, Input::Read(id, vec![0].into()));
        assert!(!net.members[0].connections.contains_key(&id));
        assert!(matches!(net.members[0].warnings[..], [Warning::Misuse(_)]));
    }
}

#[test]
fn silent_connections_are_limited_and_timed_out() {
    let mut net = Net::new(1);
    net.add(Streams, Some(keys("1")));
    let accepted = (0..1_000).filter_map(|_| net.accept(0)).count();
    assert_eq!(accepted, net.members[0].endpoint.node().config().limits.max_accepted_exchanges_per_ip);
    net.run(4.0);
    assert!(net.members[0].connections.is_empty());
}

#[test]
fn refused_peer_has_a_second_to_read_the_refusal() {
    let mut net = Net::new(1);
    net.add(Streams, Some(keys("1")));
    let id = net.accept(0).unwrap();
    net.deliver(0, Input::Read(id, [b"tdk1".as_slice(), &[7; 48]].concat().into()));
    net.run(0.99);
    assert!(net.members[0].connections.contains_key(&id));
    net.run(0.02);
    assert!(!net.members[0].connections.contains_key(&id));
}

#[test]
fn peer_that_writes_without_reading_is_cut_off() {
    let mut net = Net::formed(1, Streams, None);
    let (index, id) = loop {
        match net.pending.pop_front() {
            Some((index, Input::Written(id))) => break (index, id),
            Some((index, input)) => net.deliver(index, input),
            None => net.tick(Instant::FAR_FUTURE),
        }
    };
    let limit = 3 * net.members[index].endpoint.node().config().limits.decode.max_packet_bytes;
    net.deliver(index, Input::Read(id, vec![0; limit].into()));
    assert!(net.members[index].connections.contains_key(&id), "nothing is parsed during a write");
    net.deliver(index, Input::Read(id, vec![0].into()));
    assert!(!net.members[index].connections.contains_key(&id));
}
