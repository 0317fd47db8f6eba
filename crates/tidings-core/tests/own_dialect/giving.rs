//! What a node gives to those who ask, and what it counts.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::Lifetime;
use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Broadcast, Kind, Message, Named};

use crate::peers::*;

/// Else a single host that asks without end would take all that the node can send.
#[test]
fn greedy_requester_gets_a_limited_share_per_round() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    for number in 0..100 {
        let value = "v".repeat(10_000);
        world.node.set(world.now, &format!("key{number}"), &value, Lifetime::Forever).expect("room for a key");
    }
    // A reader that has answered a dial would get the full transfer rate.
    let mut stranger = Peer::new(id("stranger", 1), 1);
    let mut ask = |world: &mut World, host, times| {
        (0..times).map(|_| value_bytes(&world.pull(&mut stranger, host))).sum::<usize>()
    };
    // Its own news is over by then.
    world.pass(Duration::from_secs(90));
    for _ in 0..3 {
        let alone = ask(&mut world, 1, 40);
        assert!((200_000..=500_000).contains(&alone), "{alone} bytes");
        world.pass(Duration::from_secs(1));
    }
    // There is some for everybody again.
    let (first, second) = (ask(&mut world, 1, 5), ask(&mut world, 2, 5));
    assert!(first > 20_000 && second > 20_000, "{first} and {second} bytes");
    // The node has seen by now that several ask.
    world.pass(Duration::from_secs(1));
    let (greedy, modest) = (ask(&mut world, 1, 40), ask(&mut world, 2, 5));
    assert!(greedy <= 200_000 && modest > 20_000, "{greedy} and {modest} bytes");
}

#[test]
fn each_probe_request_is_counted_once() {
    // A watcher's dial looks like a probe on the wire, and is none.
    let peers = ["a", "b", "c"].map(|name| Peer::new(id(name, 1), 1)).into();
    let mut world = World::with(peers, |config| config.detect_refusals = false);
    world.peers[0].is_silent = true;
    let before = world.node.stats().probes;
    world.pass(Duration::from_secs(10));
    let heard = world.peers.iter().flat_map(|peer| &peer.heard);
    let asked = heard.filter(|message| message.kind == Kind::Probe || message.ask.is_some()).count() as u64;
    assert!(asked > 5, "{asked}");
    assert_eq!(world.node.stats().probes - before, asked);
}

#[test]
fn overflowing_broadcasts_are_counted_and_earlier_ones_kept() {
    let mut world =
        World::with(vec![Peer::new(id("a", 1), 1)], |config| config.limits.max_queued_message_bytes = 4_000);
    let author = world.peers[0].hash();
    for number in 1..=10 {
        let body = Bytes::from(vec![7; 500]);
        let broadcast = Broadcast { author, id: number, age_ms: 0, wait_ms: None, body };
        let opening = Message { broadcasts: vec![broadcast], ..world.peers[0].message(Kind::Open) };
        world.exchange(opening);
    }
    let received = std::iter::from_fn(|| world.node.receive(world.now)).count() as u64;
    assert!((1..10).contains(&received), "{received}");
    assert_eq!(world.node.stats().broadcasts_dropped, 10 - received);
}

#[test]
fn node_introduces_itself_whenever_asked() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let node = world.node.id().clone();
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { more: true, ..world.peers[0].message(Kind::Open) };
    world.give(Via::Accepted(exchange), opening);
    let question = Message { who: true, ..world.peers[0].message(Kind::More) };
    let answer = world.give(Via::Accepted(exchange), question).expect("an answer");
    let own = answer.own.expect("it introduces itself");
    assert_eq!(own.node, Named::Id(node));
}

/// Nobody else passes news to that member for certain, nor to those behind it.
#[test]
fn newly_started_node_forwards_news_to_its_successor() {
    let mut world = World::with(in_ring_order(20), |config| config.gossip_interval = Duration::from_secs(15));
    // The answers use up the news that these peers have joined.
    (0..40).for_each(|_| drop(world.call(1)));
    world.pass(Duration::from_secs(3));
    for number in 0..10 {
        world.peers[0].heard.clear();
        world.node.set(world.now, "key", &number.to_string(), Lifetime::Forever).expect("room for a key");
        world.pass(Duration::from_millis(500));
        let is_told = world.peers[0].heard.iter().any(|message| !message.delta.node_deltas.is_empty());
        assert!(is_told, "write {number}");
    }
}
