//! Members come and go: what a node keeps of them, and what it forgets.

use std::time::Duration;

use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Kind, Message, Named, hash_of};
use tidings_core::{
    Address, CertificateNames, Config, Dialect, EventKind, NodeId, Outcome, PeerIdentity, ReportedSettings,
};

use crate::peers::*;

/// Else two nodes that know the same would compare their tables for ever.
#[test]
fn forgetting_a_member_restores_the_previous_fingerprint() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let before = world.call(0).fingerprint;
    world.peers.push(Peer::new(id("guest", 1), 2));
    let guest = world.peers[1].id.clone();
    world.call(1);
    world.pass(Duration::from_secs(5));
    assert_ne!(world.call(0).fingerprint, before);
    world.peers[1].is_silent = true;
    world.pass(Duration::from_secs(20));
    world.node.forget(world.now, &guest).expect("it is dead");
    assert_eq!(world.call(0).fingerprint, before);
}

/// Those that ended lately may come back, and are told of.
#[test]
fn full_table_evicts_the_longest_ended_members_first() {
    for ended in [[5, 2], [2, 5]] {
        let peers = (0..8).map(|number| Peer::new(id(&format!("peer{number}"), 1), number + 1)).collect();
        // Nodes that reuse connections expect random calls more rarely, and so wait longer for a silent member.
        let mut world = World::with(peers, |config| (config.limits.max_nodes, config.reuse_connections) = (9, false));
        for peer in ended {
            world.peers[peer].is_silent = true;
            // These peers probe for nobody, so only a long silence ends it.
            world.pass(Duration::from_secs(400));
        }
        assert_eq!(world.node.dead_nodes().len(), 2);
        let is_known = |world: &World| ended.map(|peer| world.node.node_state(&world.peers[peer].id).is_some());
        assert_eq!(is_known(&world), [true, true]);
        world.peers.push(Peer::new(id("newcomer", 1), 9));
        let came = world.now;
        while is_known(&world) == [true, true] {
            world.call(8);
            world.pass(Duration::from_secs(1));
            assert!(world.now < came + Duration::from_secs(60), "nobody makes room");
        }
        assert_eq!(is_known(&world), [false, true]);
        assert!(world.node.is_live(&world.peers[8].id));
    }
}

#[test]
fn member_shows_its_most_recently_announced_settings() {
    let settings = |seconds| {
        let mut config = Config::new(id("any", 1));
        config.gossip_interval = Duration::from_secs(seconds);
        ReportedSettings::of(&config, Dialect::Tidings)
    };
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let mut callers = ["b", "c"].map(|name| Peer::new(id(name, 1), 2));
    for told in [[1, 1], [1, 2], [3, 2]] {
        for (caller, seconds) in callers.iter_mut().zip(told) {
            let opening = Message { settings: settings(seconds), ..caller.message(Kind::Open) };
            world.exchange(opening);
        }
        let snapshot = world.node.snapshot(world.now);
        let held = callers.each_ref().map(|caller| snapshot.get(&caller.id).and_then(|member| member.settings));
        assert_eq!(held, told.map(|seconds| Some(settings(seconds))));
    }
}

/// It goes on answering for a while, and others tell of that.
#[test]
fn second_hand_report_does_not_revive_a_forgotten_leaver() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 2)]);
    let (leaving, run) = (world.peers[1].id.clone(), world.peers[1].run);
    world.peers[1].farewell = Some(world.peers[1].farewell());
    while !world.node.left_nodes().contains(&leaving) {
        world.pass(Duration::from_millis(100));
    }
    world.node.forget(world.now, &leaving).expect("it has left");
    world.pass(Duration::from_secs(1));
    world.peers[0].says = vec![entry(&leaving, run, 0, LIVE)];
    world.call(0);
    assert!(!world.node.is_live(&leaving), "{:?}", world.events());
}

/// A leaver goes on calling for seconds if a peer has no room for its keys.
#[test]
fn own_late_packets_do_not_revive_a_forgotten_leaver() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 2)]);
    let leaving = world.peers[1].id.clone();
    world.peers[1].farewell = Some(world.peers[1].farewell());
    while !world.node.left_nodes().contains(&leaving) {
        world.pass(Duration::from_millis(100));
    }
    world.node.forget(world.now, &leaving).expect("it has left");
    for _ in 0..10 {
        world.call(1);
        assert!(world.node.node_state(&leaving).is_none(), "{:?}", world.events());
        world.pass(Duration::from_millis(200));
    }

    // A process that outlasts any farewell has not left.
    world.peers[1].farewell = None;
    world.pass(Duration::from_secs(3));
    world.call(1);
    assert!(world.node.is_live(&leaving), "{:?}", world.events());
}

#[test]
fn leaving_node_answers_every_probe_with_its_farewell() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let node = world.node.id().clone();
    world.node.set(world.now, "key", "value", tidings_core::Lifetime::Forever).expect("room for a key");
    let told = |world: &mut World| {
        let probe = world.peers[0].message(Kind::Probe);
        let deltas = world.exchange(probe).delta.node_deltas;
        assert!(deltas.iter().all(|delta| delta.node_id == node));
        let updates = deltas.into_iter().flat_map(|delta| delta.key_values);
        updates.map(|update| update.key.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(told(&mut world), [""; 0]);
    world.node.leave(world.now);
    assert_eq!(told(&mut world), ["tidings.left"]);
}

#[test]
fn unknown_caller_triggers_mutual_introduction() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let mut stranger = Peer::new(id("stranger", 1), 2);
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let opening = Message { own: None, ..stranger.message(Kind::Open) };
    let answer = world.give(Via::Accepted(exchange), opening).expect("an answer");
    world.node.handle_closed(world.now, exchange, Outcome::Done);
    assert!(answer.who);
    assert_eq!(answer.own.map(|own| own.node), Some(Named::Id(world.node.id().clone())));
    assert_eq!(answer.sender, hash_of(CLUSTER, world.node.id()));
}

/// Each of them would go on taking the other's place.
#[test]
fn one_duplicate_process_holds_the_name_until_it_ends() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 2)]);
    let other = NodeId::new("b", 1, Address::new("elsewhere", 7000));
    world.peers.push(Peer::new(other.clone(), 3));
    let live = |world: &mut World, peers: &[usize]| {
        for _ in 0..60 {
            peers.iter().for_each(|peer| drop(world.call(*peer)));
            world.pass(Duration::from_secs(1));
        }
        world.events()
    };
    let told = live(&mut world, &[0, 1, 2]);
    let conflicts = told.iter().filter(|event| matches!(event, EventKind::NodeConflict { .. })).count();
    assert_eq!((conflicts, told.len()), (1, 1), "{told:?}");
    assert!(world.node.is_live(&world.peers[1].id) && !world.node.is_live(&other));
    world.peers[1].is_silent = true;
    let told = live(&mut world, &[0, 2]);
    assert!(world.node.is_live(&other), "{told:?}");
}

#[test]
fn name_is_bound_to_the_certificate_that_used_it() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let address = Address::new("b", 7000);
    let mut owner = Peer::new(NodeId::with_tls_name("b", 1, address, Some("b.example".into())), 2);
    let mut other = Peer::new(id("b", 2), 3);
    let names = CertificateNames::new(vec!["b.example".into()], Vec::new());
    let certificate = PeerIdentity::OptionalCertificate(names.into());
    let mut call = |peer: &mut Peer, identity: &PeerIdentity| {
        let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
        let packet = packed(peer.message(Kind::Open));
        world.node.handle_packet(world.now, Via::Accepted(exchange), &packet, identity);
        world.node.handle_closed(world.now, exchange, Outcome::Done);
        let refused = world.events().iter().filter(|event| matches!(event, EventKind::NameRefused { .. })).count();
        (world.node.stats().names_refused, refused)
    };
    assert_eq!(call(&mut owner, &certificate), (0, 0));
    assert_eq!(call(&mut other, &PeerIdentity::Anonymous), (1, 1));
    assert_eq!(call(&mut other, &PeerIdentity::Anonymous), (2, 0), "it is told once");
    assert!(world.node.is_live(&owner.id) && !world.node.is_live(&other.id));
}

/// Peers have forgotten the member, so none of them reports its death.
#[test]
fn node_paused_for_a_grace_period_dials_members_that_no_peer_mentions() {
    let mut world = World::with(in_ring_order(2), |config| {
        // With one exchange per round, the node calls only the first peer.
        config.gossip_count = 1;
        config.seeds.truncate(1);
        config.failure_detector.dead_node_grace_period = Duration::from_secs(30);
    });
    world.peers[1].is_silent = true;
    world.now += Duration::from_secs(60);
    world.call(0);
    world.pass(Duration::from_secs(20));
    assert!(!world.node.is_live(&world.peers[1].id));
}
