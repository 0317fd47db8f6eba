//! What a member invents: the harm is bounded, and ends.

use std::time::Duration;

use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Range, Status, hash_of};
use tidings_core::{EventKind, Lifetime, NodeId, ValueStatus, Work};

use crate::peers::*;

#[test]
fn forged_incarnation_cannot_exhaust_the_incarnation_numbers() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let (node, run) = (world.node.id().clone(), world.node.run());
    for _ in 0..5 {
        let before = world.node.incarnation();
        world.peers[0].says = vec![entry(&node, run, i64::MAX as u64, SUSPECT)];
        world.call(0);
        assert!(world.node.incarnation() > before, "{before}");
    }
}

/// Nobody here may dial it, so nobody finds out by asking whether it lives.
#[test]
fn forged_farewell_is_dropped_after_asking_the_member() {
    let mut world = World::new(vec![Peer::new(id("liar", 1), 1), Peer::new(id("b", 1), 1)]);
    let (victim, forged) = (world.peers[1].id.clone(), world.peers[1].farewell());
    let opening = world.peers[0].message(Kind::Open);
    world.peers[1].is_silent = true;
    world.exchange(Message { delta: Delta { node_deltas: vec![forged] }, ..opening });
    world.pass(Duration::from_secs(10));
    assert!(world.node.left_nodes().contains(&victim), "it does not answer");
    world.peers[1].is_silent = false;
    world.call(1);
    world.pass(Duration::from_secs(1));
    assert!(world.node.is_live(&victim));
}

/// Whoever makes up incarnation numbers all the time raises them faster than the accused can follow.
#[test]
fn recently_seen_member_stays_live_despite_forged_incarnations() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1), Peer::new(id("c", 1), 1)]);
    let (accused, run) = (world.peers[1].id.clone(), world.peers[1].run);
    world.peers[1].is_silent = true;
    for _ in 0..50 {
        world.peers[0].says = vec![entry(&accused, run, 1 << 62, SUSPECT)];
        world.call(0);
    }
    for _ in 0..40 {
        world.peers[2].says = vec![entry(&accused, run, (1 << 20) + 1, Status::Live { seen_ms: 100 })];
        world.call(2);
        world.pass(Duration::from_millis(250));
    }
    let events = world.events();
    assert!(!events.iter().any(|event| matches!(event, EventKind::NodeDied { .. })), "{events:?}");
}

/// Members that do not exist fill all places. They give them up soon after they are found out, not when the node has looked at
/// all of its members.
#[test]
fn newcomer_joins_a_table_full_of_forged_members() {
    let mut world = World::with(vec![Peer::new(id("a", 1), 1)], |config| config.limits.max_nodes = 2_000);
    let run = world.peers[0].run;
    for some in 0..30 {
        let invented = (0..100).map(|number| id(&format!("invented-{some}-{number}"), 1));
        world.peers[0].says = invented.map(|id| entry(&id, run, 0, LIVE)).collect();
        world.call(0);
    }
    let mut newcomer = Peer::new(id("newcomer", 1), 1);
    let mut is_live = |world: &mut World| {
        let opening = newcomer.message(Kind::Open);
        world.exchange(opening);
        world.node.is_live(&newcomer.id)
    };
    assert!(!is_live(&mut world));
    // What a liar says of them, others find out too.
    for some in 0..3 {
        let dead = (0..100).map(|number| id(&format!("invented-{some}-{number}"), 1));
        world.peers[0].says = dead.map(|id| entry(&id, run, 0, SUSPECT)).collect();
        world.call(0);
    }
    world.pass(Duration::from_secs(40));
    is_live(&mut world);
    world.pass(Duration::from_secs(2));
    assert!(is_live(&mut world));
}

#[test]
fn full_range_request_does_not_scan_all_members() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let run = world.peers[0].run;
    for some in 0..80 {
        let others = (0..100).map(|number| id(&format!("other-{some}-{number}"), 1));
        world.peers[0].says = others.map(|id| entry(&id, run, 0, LIVE)).collect();
        world.call(0);
    }
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { more: true, ..world.peers[0].message(Kind::Open) };
    world.give(Via::Accepted(exchange), opening);
    let before = world.node.stats().work;
    let range = Range { from: NodeHash(0), to: NodeHash(u64::MAX), entries: Vec::new() };
    let more = Message { ranges: vec![range], ..world.peers[0].message(Kind::More) };
    let len = packed(more.clone()).len();
    let answer = world.give(Via::Accepted(exchange), more).expect("what the range holds");
    let work = world.node.stats().work - before;
    assert!(work.visited > 0 && work.total() <= Work::allowed(len + packed(answer).len()), "{work:?}");
}

#[test]
fn packets_cannot_expire_an_own_value_early() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let (node, run) = (world.node.id().clone(), world.node.run());
    let version = world.node.set(world.now, "lease", "1", Lifetime::GracePeriod).expect("a valid key");
    let collected = Entry { max_version: version, last_gc_version: version, ..entry(&node, run, 0, LIVE) };
    world.peers[0].says = vec![collected];
    world.call(0);
    assert_eq!(world.node.node_state(&node).and_then(|state| state.get("lease")), Some("1"));
}

#[test]
fn gossip_continues_among_a_thousand_forged_members() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let run = world.peers[0].run;
    world.pass(Duration::from_secs(60));
    for some in 0..10 {
        let invented = (0..100).map(|number| id(&format!("invented-{some}-{number}"), 1));
        world.peers[0].says = invented.map(|id| entry(&id, run, 0, LIVE)).collect();
        world.call(0);
    }
    assert_eq!(world.node.live_nodes().len(), 1_003);
    world.peers[1].heard.clear();
    world.pass(Duration::from_secs(20));
    // Those who ask whether somebody lives are no gossip.
    let is_gossip = |message: &&Message| message.kind == Kind::Open && message.ask.is_none();
    let heard = world.peers[1].heard.iter().filter(is_gossip).count();
    assert!(heard >= 5, "in 20 s, one of two members was dialled {heard} times");
}

/// Else the two differ for good, and compare their tables in each exchange.
#[test]
fn senders_own_incarnation_is_accepted_from_its_rumours() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (a, run) = (world.peers[0].id.clone(), world.peers[0].run);
    let own_entry = Entry { node: Named::Hash(hash_of(CLUSTER, &a)), ..entry(&a, run, 3, LIVE) };
    let opening = Message { own: None, rumours: vec![own_entry], ..world.peers[0].message(Kind::Open) };
    world.exchange(opening);
    assert!(world.ask(1, &a).iter().any(|entry| entry.incarnation == 3));
}

/// At the highest incarnation a node can refute nothing. Anybody can dial in and say that it is that node.
#[test]
fn incarnation_rises_in_bounded_steps_on_high_claims() {
    const STEP: u64 = 1 << 20;
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (a, run) = (world.peers[0].id.clone(), world.peers[0].run);
    let boast = entry(&a, run, 1 << 40, LIVE);
    let introduced = Message { own: Some(boast.clone()), ..world.peers[0].message(Kind::Open) };
    world.exchange(introduced);
    let told = Message { own: None, rumours: vec![boast.clone()], ..world.peers[0].message(Kind::Open) };
    world.exchange(told);
    world.peers[1].says = vec![boast];
    world.call(1);
    let known = |world: &mut World, node: &NodeId| world.ask(1, node).first().map(|entry| entry.incarnation);
    assert_eq!(known(&mut world, &a), Some(3 * STEP));

    // The node itself follows as the others do, and its refutation reaches them all the same.
    let (node, run) = (world.node.id().clone(), world.node.run());
    world.peers[0].says = vec![entry(&node, run, 1 << 62, SUSPECT); 10];
    world.call(0);
    assert_eq!(world.node.incarnation(), STEP + 1, "however often a message says so");
    let b = world.peers[1].id.clone();
    for expected in [STEP, STEP + 1] {
        world.peers[0].says = vec![entry(&b, world.peers[1].run, STEP + 1, LIVE)];
        world.call(0);
        assert_eq!(known(&mut world, &b), Some(expected));
    }
}

/// A number that is too high would have this node refuse all that is said of the owner from then on.
#[test]
fn key_values_recover_from_a_forged_gc_version() {
    let mut world = World::new(vec![Peer::new(id("liar", 1), 1), Peer::new(id("owner", 1), 1)]);
    let (owner, run) = (world.peers[1].id.clone(), world.peers[1].run);
    let written = KeyValueUpdate { key: "k".into(), value: "v".into(), version: 3, status: ValueStatus::Set };
    let truth = NodeDelta {
        node_id: owner.clone(),
        from_version_excluded: 0,
        last_gc_version: 0,
        key_values: vec![written],
        max_version: Some(3),
        sender_complete_version: Some(3),
        run: Some(run),
    };
    let held = |world: &World| {
        let state = world.node.node_state(&owner).expect("the owner is known");
        (state.get("k").is_some(), state.last_gc_version())
    };
    let say = |world: &mut World, peer: usize, delta: NodeDelta| {
        let own = Entry { max_version: 3, ..entry(&world.peers[peer].id, world.peers[peer].run, 0, LIVE) };
        let delta = Delta { node_deltas: vec![delta] };
        let opening = Message { own: (peer == 1).then_some(own), delta, ..world.peers[peer].message(Kind::Open) };
        world.exchange(opening);
    };
    say(&mut world, 1, truth.clone());
    assert_eq!(held(&world), (true, 0));

    let collected = |last_gc_version: u64, written: u64| NodeDelta {
        last_gc_version,
        key_values: Vec::new(),
        max_version: Some(written),
        sender_complete_version: Some(written),
        ..truth.clone()
    };
    say(&mut world, 0, collected(i64::MAX as u64, 3));
    assert_eq!(held(&world), (true, 0), "nobody believes that");
    let believed = 1 << 28;
    say(&mut world, 0, collected(believed, believed));
    assert_eq!(held(&world), (false, believed));

    // It answers, and says of itself how far it is.
    let entry_of_itself =
        Entry { node: Named::Hash(hash_of(CLUSTER, &owner)), max_version: 3, ..entry(&owner, run, 0, LIVE) };
    world.peers[1].shows = Some(entry_of_itself);
    world.pass(Duration::from_secs(5));
    say(&mut world, 0, truth);
    assert_eq!(held(&world), (true, 0));
}

/// Somebody has set keys in its name. As long as it does not move past them, they stay.
#[test]
fn node_skips_past_forged_versions_of_its_own_state() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (node, run) = (world.node.id().clone(), world.node.run());
    world.node.set(world.now, "key", "value", Lifetime::Forever).expect("room for a key");
    world.pass(Duration::from_secs(1));
    world.peers[0].says = vec![Entry { max_version: 5_000, ..entry(&node, run, 0, LIVE) }];
    world.call(0);
    let state = world.node.node_state(&node).expect("its own key-values");
    assert!(state.last_gc_version() > 5_000, "copies begin anew");
    let written = state.get_versioned("key").expect("what it wrote itself");
    assert!(written.version > state.last_gc_version());
    world.pass(Duration::from_secs(1));
    let is_told = world.peers[1].was_told_of(&node).iter().any(|entry| entry.last_gc_version > 5_000);
    assert!(is_told, "everybody hears of it");
}

#[test]
fn replayed_packet_is_no_sign_of_life() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let ended = world.peers[1].id.clone();
    let last_words = world.peers[1].message(Kind::Open);
    world.exchange(last_words.clone());
    world.peers[1].is_silent = true;
    for _ in 0..20 {
        world.exchange(last_words.clone());
        world.pass(Duration::from_millis(500));
    }
    assert_eq!(world.node.dead_nodes(), [ended]);
}
