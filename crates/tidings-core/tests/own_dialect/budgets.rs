//! What a node spends its bytes on, and what it leaves out.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::tidings::{BUCKETS, Entry, Kind, Message, Named, NodeHash, Range, Status};
use tidings_core::{Lifetime, Outcome, ValueStatus};

use crate::peers::*;

/// What a node sends in a round to peers that are joining or behind. Tables get only the first half.
const A_ROUND: usize = 448 << 10;

fn peers(names: &[&str]) -> Vec<Peer> {
    names.iter().map(|name| Peer::new(id(name, 1), 1)).collect()
}

/// The first peer tells the node of more new members than one message can pass on.
fn hear_of_newcomers(world: &mut World) {
    hear_of_newcomers_at(world, 0);
}

fn hear_of_newcomers_at(world: &mut World, incarnation: u64) {
    let run = world.peers[0].run;
    let newcomer = |number| entry(&id(&format!("{}-{number}", "newcomer".repeat(10)), 1), run, incarnation, LIVE);
    world.peers[0].says = (0..10).map(newcomer).collect();
    world.call(0);
}

/// The first peer asks from this host for the short key-values of the last peer, and gets the answer.
fn ask_for_keys(world: &mut World, host: u8) -> Message {
    let wants = Vec::from_iter(world.peers.last().map(Peer::hash));
    let opening = Message { known: 2, wants, ..world.peers[0].message(Kind::Open) };
    let from = IpAddr::V4(Ipv4Addr::new(10, 0, 0, host));
    let exchange = world.node.accept(world.now, from).expect("there is room for an exchange");
    let answer = world.give(Via::Accepted(exchange), opening).expect("an answer");
    world.node.handle_closed(world.now, exchange, Outcome::Done);
    answer
}

/// A peer opens an exchange with these key-values.
fn tell_keys(world: &mut World, peer: usize, delta: NodeDelta) {
    let opening = world.peers[peer].message(Kind::Open);
    world.exchange(Message { delta: Delta { node_deltas: vec![delta] }, ..opening });
}

/// The first key-value that a peer writes.
fn first_key_of(owner: &Peer) -> NodeDelta {
    let update = KeyValueUpdate { key: "key".into(), value: "value".into(), version: 1, status: ValueStatus::Set };
    NodeDelta { key_values: vec![update], ..owner.farewell() }
}

/// A peer leaves, and confirms that when the node asks.
fn leave(world: &mut World, peer: usize) {
    let farewell = world.peers[peer].farewell();
    world.peers[peer].farewell = Some(farewell.clone());
    tell_keys(world, peer, farewell);
    world.pass(Duration::from_millis(1));
    assert_eq!(world.node.left_nodes(), [world.peers[peer].id.clone()]);
}

fn heard_by_all(world: &mut World) -> Vec<Message> {
    world.peers.iter_mut().flat_map(|peer| peer.heard.drain(..)).collect()
}

/// Otherwise the peer would send the key-values from the beginning.
#[test]
fn key_request_states_even_a_single_held_version() {
    let mut world = World::new(peers(&["a", "owner"]));
    let (owner, first) = (world.peers[1].hash(), first_key_of(&world.peers[1]));
    tell_keys(&mut world, 0, first);
    // The owner would say itself what it has written.
    world.peers[1].is_silent = true;
    world.hear_of_more();
    world.pass(Duration::from_millis(1_500));
    let mut requests = heard_by_all(&mut world);
    requests.retain(|message| message.kind == Kind::Open && message.wants.contains(&owner));
    assert!(!requests.is_empty());
    for request in requests {
        let held = request.rumours.iter().find(|entry| entry.node == Named::Hash(owner));
        assert_eq!(held.map(|entry| entry.max_version), Some(1), "{request:?}");
    }
}

#[test]
fn table_comparison_requests_only_members_where_peer_is_ahead() {
    let mut world = World::new(peers(&["a", "unchanged", "writer"]));
    let shown = |peer: &Peer, max_version| Entry {
        node: Named::Hash(peer.hash()),
        max_version,
        ..entry(&peer.id, peer.run, 0, LIVE)
    };
    let range = |peer: &Peer, max_version| Range {
        from: peer.hash(),
        to: peer.hash(),
        entries: vec![shown(peer, max_version)],
    };
    let mut ranges = vec![range(&world.peers[1], 0), range(&world.peers[2], 3)];
    ranges.sort_by_key(|range| range.from);
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { known: 4, ..world.peers[0].message(Kind::Open) };
    world.give(Via::Accepted(exchange), opening);
    let table = Message { ranges, ..world.peers[0].message(Kind::More) };
    let reply = world.give(Via::Accepted(exchange), table).expect("a reply");
    assert_eq!(reply.wants, [world.peers[2].hash()]);
}

/// It asks several peers at once. Larger parts would overlap more, and smaller ones take more rounds.
#[test]
fn lagging_node_compares_half_the_differences_per_peer() {
    let mut world = World::new(peers(&["a", "b"]));
    // Every bucket differs.
    world.peers.iter_mut().for_each(|peer| peer.sums = vec![1; BUCKETS]);
    world.pass(Duration::from_secs(3));
    let heard = heard_by_all(&mut world);
    let shown: Vec<usize> = heard.iter().map(|message| message.ranges.len()).filter(|len| *len > 0).collect();
    assert!(!shown.is_empty() && shown.iter().all(|buckets| *buckets == BUCKETS / 2), "{shown:?}");
}

/// There are many of these messages when many members vanish at once.
#[test]
fn probe_request_stays_small_despite_pending_news() {
    let mut world = World::new(peers(&["a", "b", "c", "silent"]));
    world.peers[3].is_silent = true;
    for number in 0..100 {
        world.node.set(world.now, "key", &format!("{number:300}"), Lifetime::Forever).expect("room for a key");
        world.pass(Duration::from_millis(100));
    }
    let openings = heard_by_all(&mut world).into_iter().filter(|message| message.kind == Kind::Open);
    let (requests, others): (Vec<_>, Vec<_>) = openings.partition(|message| message.ask.is_some());
    assert!(others.iter().any(|message| value_bytes(message) > 0), "other messages carry the news");
    let longest = requests.into_iter().map(|request| packed(request).len()).max();
    assert!(longest.is_some_and(|len| len <= 240), "{longest:?} bytes");
}

/// News can go with any other message, but the value would never arrive.
#[test]
fn value_nearly_filling_a_packet_displaces_news() {
    const PACKET: usize = 4_096;
    const VALUE: usize = 3_700;
    let mut world = World::with(peers(&["a"]), |config| config.max_payload_size = PACKET);
    world.node.set(world.now, "key", &"v".repeat(VALUE), Lifetime::Forever).expect("the value fits in a packet");
    hear_of_newcomers(&mut world);
    assert!(packed(world.call(0)).len() > PACKET - VALUE, "the news does not fit beside the value");
    let mut reader = world.peers.remove(0);
    let answer = world.pull(&mut reader, 1);
    assert_eq!(value_bytes(&answer), VALUE);
    assert!(packed(answer).len() <= PACKET);
}

#[test]
fn exhausted_round_budget_defers_serving_the_table() {
    let mut world = World::new(peers(&["a", "b"]));
    let mut joiner = Peer::new(id("joiner", 1), 1);
    let mut is_served = |world: &mut World| {
        let start = Some(NodeHash(0));
        world.exchange(Message { cursor: start, known: 1, ..joiner.message(Kind::Open) }).next != start
    };
    hear_of_newcomers(&mut world);
    assert!(is_served(&mut world));
    // Each new incarnation keeps the newcomers in the news.
    let mut told = 0;
    for incarnation in 1..=300 {
        hear_of_newcomers_at(&mut world, incarnation);
        told += packed(world.call(1)).len();
    }
    assert!(told > A_ROUND / 2, "{told} bytes");
    assert!(!is_served(&mut world));
    world.pass(Duration::from_millis(1_500));
    assert!(is_served(&mut world));
}

#[test]
fn busy_node_omits_news_beyond_four_requesting_hosts() {
    let mut world = World::new(peers(&["a", "b"]));
    let update = KeyValueUpdate { key: "key".into(), value: "value".into(), version: 1, status: ValueStatus::Set };
    let written = NodeDelta { key_values: vec![update], ..world.peers[1].farewell() };
    tell_keys(&mut world, 1, written);
    for number in 0..10 {
        world.node.set(world.now, &format!("key{number}"), &"v".repeat(10_000), Lifetime::Forever).expect("room");
    }
    hear_of_newcomers(&mut world);
    // The first host takes more than half of what the node gives in a round.
    let mut stranger = Peer::new(id("stranger", 1), 1);
    let mut taken = 0;
    let is_busy = (0..40).any(|_| {
        taken += value_bytes(&world.pull(&mut stranger, 1));
        taken > A_ROUND / 2
    });
    assert!(is_busy, "{taken} bytes");
    let gets_news = [2, 3, 4, 5].map(|host| !ask_for_keys(&mut world, host).rumours.is_empty());
    assert_eq!(gets_news, [true, true, true, false]);
}

/// An accusation cannot go with an opening message, so the node announces a further message for it.
#[test]
fn accusation_of_forgotten_member_announces_no_further_message() {
    let announces_more = |is_forgotten: bool| {
        let mut world = World::new(peers(&["a", "b", "accused"]));
        let (accused, run) = (world.peers[2].id.clone(), world.peers[2].run);
        world.pass(Duration::from_secs(1));
        world.peers[0].says = vec![entry(&accused, run, 0, Status::Suspect { silent_ms: 0, failed_ms: 0 })];
        world.call(0);
        if is_forgotten {
            leave(&mut world, 2);
            world.node.forget(world.now, &accused).expect("it has left");
        }
        heard_by_all(&mut world);
        world.pass(Duration::from_secs(2));
        heard_by_all(&mut world).iter().any(|message| message.kind == Kind::Open && message.more)
    };
    assert_eq!((announces_more(false), announces_more(true)), (true, false));
}

#[test]
fn forgetting_a_member_triggers_no_dial() {
    let mut world = World::new(peers(&["a", "b", "leaver"]));
    let leaver = world.peers[2].id.clone();
    leave(&mut world, 2);
    world.pass(Duration::from_secs(10));
    // News would go out within this time. The node has nothing else to do in it.
    let lull = Duration::from_millis(300);
    let is_idle = (0..100).any(|_| {
        world.pass(Duration::from_millis(50));
        world.node.poll_timeout().is_some_and(|due| due > world.now + lull)
    });
    assert!(is_idle);
    let opened = world.node.stats().exchanges_opened;
    world.node.forget(world.now, &leaver).expect("it has left");
    world.pass(lull);
    assert_eq!(world.node.stats().exchanges_opened, opened);
}
