//! Tables that are compared, and key-values that are asked for.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Range, Status, hash_of};
use tidings_core::{Address, Lifetime, NodeId, ValueStatus};

use crate::peers::*;

/// Otherwise the same key-values would come with every exchange.
#[test]
fn keys_over_the_limit_appear_missing_only_to_their_owner() {
    let peers = vec![Peer::new(id("a", 1), 1), Peer::new(id("owner", 1), 2)];
    let mut world = World::with(peers, |config| config.limits.max_state_bytes_per_node = 100);
    let (owner, run) = (world.peers[1].id.clone(), world.peers[1].run);
    let large =
        KeyValueUpdate { key: "k".into(), value: "x".repeat(1_000).into(), version: 1, status: ValueStatus::Set };
    let delta = NodeDelta {
        node_id: owner.clone(),
        from_version_excluded: 0,
        last_gc_version: 0,
        key_values: vec![large],
        max_version: Some(1),
        sender_complete_version: Some(1),
        run: Some(run),
    };
    world.peers[1].shows = Some(Entry { max_version: 1, ..entry(&owner, run, 0, LIVE) });
    world.call(1);
    let opening = world.peers[0].message(Kind::Open);
    world.exchange(Message { delta: Delta { node_deltas: vec![delta] }, ..opening });
    // Both have another table from now on, and are shown this node's.
    world.peers.iter_mut().for_each(|peer| peer.sums = vec![0; 128]);
    world.pass(Duration::from_secs(20));
    let hash = hash_of(CLUSTER, &owner);
    let shown = |peer: &Peer| -> BTreeSet<u64> {
        let ranges = peer.heard.iter().flat_map(|message| &message.ranges);
        let entries = ranges.flat_map(|range| &range.entries);
        entries.filter(|entry| entry.node == Named::Hash(hash)).map(|entry| entry.max_version).collect()
    };
    assert_eq!((shown(&world.peers[0]), shown(&world.peers[1])), (BTreeSet::from([1]), BTreeSet::from([0])));
}

#[test]
fn process_with_a_duplicate_name_can_finish_its_exchange() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let mut other = Peer::new(NodeId::new("a", 1, Address::new("elsewhere", 7000)), 2);
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { known: 1, ..other.message(Kind::Open) };
    let answer = world.give(Via::Accepted(exchange), opening).expect("an answer");
    assert!(!answer.sums.is_empty(), "the tables differ");
    // Only the first message says in full who sends it.
    let more = Message { own: None, ..other.message(Kind::More) };
    world.give(Via::Accepted(exchange), more);
}

#[test]
fn joiner_gets_every_member_when_the_member_table_spans_several_packets() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let others: Vec<NodeId> = (0..2_000).map(|number| id(&format!("other-{number}"), 1)).collect();
    let run = world.peers[0].run;
    for some in others.chunks(200) {
        world.peers[0].says = some.iter().map(|other| entry(other, run, 0, LIVE)).collect();
        while !world.peers[0].says.is_empty() {
            world.pass(Duration::from_millis(100));
        }
    }
    assert_eq!(world.node.live_nodes().len(), 3 + others.len());
    let mut joiner = Peer::new(id("joiner", 1), 1);
    let (mut cursor, mut given, mut pieces) = (NodeHash(0), BTreeSet::new(), 0);
    loop {
        let opening = Message { cursor: Some(cursor), known: 1, ..joiner.message(Kind::Open) };
        let answer = world.exchange(opening);
        pieces += 1;
        given.extend(answer.rumours.into_iter().filter_map(|entry| match entry.node {
            Named::Id(id) => Some(id),
            Named::Hash(_) => None,
        }));
        let Some(next) = answer.next else { break };
        assert!(next > cursor, "it goes on");
        cursor = next;
        world.pass(Duration::from_secs(1));
    }
    assert!(pieces > 3, "{pieces} pieces say nothing of what is between them");
    let missed: Vec<_> = others.iter().filter(|other| !given.contains(other)).collect();
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
fn bucket_exceeding_one_message_is_eventually_sent_whole() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let run = world.peers[0].run;
    let hash = |id: &NodeId| hash_of(CLUSTER, id);
    let all = (0..).map(|number| id(&format!("other-{number}"), 1));
    let bucket = |id: &NodeId| hash(id).0 >> 57;
    let others: Vec<NodeId> = all.filter(|other| bucket(other) == 5).take(90).collect();
    world.peers[0].says = others.iter().map(|other| entry(other, run, 0, LIVE)).collect();
    world.call(0);
    assert_eq!(world.node.live_nodes().len(), 2 + others.len());
    // That peer has an empty table from now on.
    world.peers[0].sums = vec![0; 128];
    world.pass(Duration::from_secs(60));
    let shown: Vec<_> = world.peers[0].heard.drain(..).map(|message| message.ranges).collect();
    let shown: Vec<_> = shown.into_iter().filter(|ranges| !ranges.is_empty()).collect();
    // What stands between two nodes is shown to be nobody.
    let edges = |other: &NodeId| [hash(other).0 - 1, hash(other).0, hash(other).0 + 1].map(NodeHash);
    let covers = |ranges: &[Range], at: NodeHash| ranges.iter().any(|range| range.from <= at && at <= range.to);
    // Two fifths fit, wherever they stand in the bucket.
    let is_shown = |at: &NodeHash| 5 * shown.iter().filter(|ranges| covers(ranges, *at)).count() > shown.len();
    let missed: Vec<_> = others.iter().filter(|other| !edges(other).iter().all(is_shown)).collect();
    assert!(missed.is_empty(), "{} of {} are seldom shown", missed.len(), others.len());
}

/// Where many packets are lost, an exchange of two messages succeeds more often than one of five.
#[test]
fn missing_key_values_are_fetched_after_one_round() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    world.hear_of_more();
    // It would say itself what it has written.
    world.peers[1].is_silent = true;
    world.pass(Duration::from_millis(1_200));
    world.peers[1].is_silent = false;
    let owner = world.peers[1].hash();
    let asks = |message: &Message| message.kind == Kind::Open && message.wants.contains(&owner);
    assert!(world.peers.iter().flat_map(|peer| &peer.heard).any(asks));

    world.node.set(world.now, "key", "value", Lifetime::Forever).expect("room for a key");
    world.pass(Duration::from_secs(70));
    assert!(world.call(0).delta.node_deltas.is_empty(), "it is no news any more");
    let node = world.node.id().clone();
    let opening = Message { wants: vec![hash_of(CLUSTER, &node)], ..world.peers[0].message(Kind::Open) };
    let given = world.exchange(opening).delta.node_deltas;
    assert_eq!(given.iter().map(|delta| &delta.node_id).collect::<Vec<_>>(), [&node]);
    assert_eq!(given[0].key_values.iter().map(|update| &*update.key).collect::<Vec<_>>(), ["key"]);
}

#[test]
fn requests_for_unavailable_keys_stop_once_tables_match() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let questions = |world: &mut World| {
        world.pass(Duration::from_millis(1_200));
        let heard: Vec<Message> = world.peers.iter_mut().flat_map(|peer| peer.heard.drain(..)).collect();
        heard.iter().filter(|message| message.kind == Kind::Open && !message.wants.is_empty()).count()
    };
    let fingerprint = world.hear_of_more();
    // It would say itself what it has written.
    world.peers[1].is_silent = true;
    assert!(questions(&mut world) > 0);
    let opening = Message { fingerprint, ..world.peers[0].message(Kind::Open) };
    world.exchange(opening);
    assert_eq!(questions(&mut world), 0);
}

#[test]
fn failed_key_requests_cause_no_dial_storm() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    world.hear_of_more();
    world.peers.iter_mut().for_each(|peer| peer.is_silent = true);
    let opened = |world: &World| world.node.stats().exchanges_opened - world.node.stats().probes;
    let before = opened(&world);
    world.pass(Duration::from_secs(2));
    let opened = opened(&world) - before;
    assert!((2..50).contains(&opened), "{opened} exchanges");
}

#[test]
fn answer_carries_both_a_suspects_accusation_and_its_keys() {
    let peers = ["a", "b", "c"].map(|name| Peer::new(id(name, 1), 1));
    let mut world = World::new(peers.into());
    let (suspect, run) = (world.peers[1].id.clone(), world.peers[1].run);
    world.peers[1].is_silent = true;
    let accusation = Status::Suspect { silent_ms: 0, failed_ms: 0 };
    world.peers[0].says = vec![entry(&suspect, run, 0, accusation)];
    world.call(0);
    // Until that is no news any more.
    (0..20).for_each(|_| drop(world.call(2)));
    let status = ValueStatus::Set;
    let update = KeyValueUpdate { key: "key".into(), value: "value".into(), version: 1, status };
    let news = NodeDelta {
        node_id: suspect.clone(),
        from_version_excluded: 0,
        last_gc_version: 0,
        key_values: vec![update],
        max_version: Some(1),
        sender_complete_version: Some(1),
        run: Some(run),
    };
    let opening = world.peers[0].message(Kind::Open);
    world.exchange(Message { delta: Delta { node_deltas: vec![news] }, ..opening });
    world.peers[2].wants = vec![world.peers[1].hash()];
    let answer = world.call(2);
    assert!(answer.delta.node_deltas.iter().any(|delta| delta.node_id == suspect), "{answer:?}");
    let is_accused = |entry: &Entry| matches!(entry.status, Status::Suspect { .. }) && entry.run == run;
    assert!(answer.rumours.iter().any(is_accused), "{answer:?}");
}

/// In between there may be deletions.
#[test]
fn key_values_after_a_version_gap_are_ignored() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("owner", 1), 2)]);
    let (owner, run) = (world.peers[1].id.clone(), world.peers[1].run);
    let delta = |from: u64, to: u64| {
        let update = |version: u64| KeyValueUpdate {
            key: format!("key{version}").into(),
            value: "value".into(),
            version,
            status: ValueStatus::Set,
        };
        NodeDelta {
            node_id: owner.clone(),
            from_version_excluded: from,
            last_gc_version: 0,
            key_values: (from + 1..=to).map(update).collect(),
            max_version: Some(to),
            sender_complete_version: Some(to),
            run: Some(run),
        }
    };
    let mut hear = |delta: NodeDelta| {
        let opening = world.peers[0].message(Kind::Open);
        world.exchange(Message { delta: Delta { node_deltas: vec![delta] }, ..opening });
        let held = world.node.node_state(&owner).map_or(0, |state| state.len());
        let stats = world.node.stats();
        (held, stats.deltas_ignored, stats.key_values_applied)
    };
    assert_eq!(hear(delta(0, 2)), (2, 0, 2));
    assert_eq!(hear(delta(5, 7)), (2, 1, 2));
    assert_eq!(hear(delta(1, 5)), (5, 1, 5), "what is held already is not taken again");
    assert_eq!(hear(delta(5, 7)), (7, 1, 7));
}

/// The peer may have missed the member's end, and it dials a long-silent member that it is asked for.
#[test]
fn unconfirmed_death_is_rechecked_when_peer_lists_member_live() {
    let mut world = World::new(vec![Peer::new(id("caller", 1), 1), Peer::new(id("gone", 1), 2)]);
    let (gone, hash, run) = (world.peers[1].id.clone(), world.peers[1].hash(), world.peers[1].run);
    world.peers.iter_mut().for_each(|peer| peer.is_silent = true);
    world.pass(Duration::from_secs(60));
    assert!(!world.node.is_live(&gone));
    assert_eq!(world.ask(0, &gone), [], "a verdict without witnesses is not spread");

    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { known: 3, ..world.peers[0].message(Kind::Open) };
    world.give(Via::Accepted(exchange), opening).expect("an answer");
    let listed = Entry { node: Named::Hash(hash), ..entry(&gone, run, 0, Status::Live { seen_ms: 70_000 }) };
    let ranges = vec![Range { from: hash, to: hash, entries: vec![listed] }];
    let more = Message { own: None, ranges, ..world.peers[0].message(Kind::More) };
    assert_eq!(world.give(Via::Accepted(exchange), more).expect("a reply").wants, [hash]);
}

#[test]
fn lone_node_fetches_the_table_from_its_first_caller() {
    for (cursor, is_fetched) in [(None, true), (Some(NodeHash(0)), false)] {
        let mut world = World::with(Vec::new(), |config| config.gossip_interval = Duration::from_secs(8));
        while world.node.poll_timeout().is_some_and(|round| round < world.now + Duration::from_secs(2)) {
            world.pass(Duration::from_secs(1));
        }
        world.peers.push(Peer::new(id("caller", 1), 1));
        let opening = Message { cursor, known: 2, ..world.peers[0].message(Kind::Open) };
        world.exchange(opening);
        world.pass(Duration::from_millis(100));
        let asks = world.peers[0].heard.iter().any(|message| message.cursor.is_some());
        assert_eq!(asks, is_fetched, "a caller with a cursor is itself still joining");
    }
}
