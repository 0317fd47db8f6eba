//! A peer brings many accusations at once, as one may after a partition. No refutation arrives as news.

use std::net::Ipv4Addr;
use std::time::Duration;

use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Kind, Status};
use tidings_core::{EventKind, NodeId, PeerIdentity};

use crate::peers::*;

/// The first peer accuses these others.
fn accuse(world: &mut World, accused: std::ops::Range<usize>) {
    world.peers[0].says = world.peers[accused].iter().map(|peer| entry(&peer.id, peer.run, 0, SUSPECT)).collect();
    world.call(0);
}

fn deaths(world: &mut World) -> Vec<NodeId> {
    let died = |event| if let EventKind::NodeDied { node, .. } = event { Some(node) } else { None };
    world.events().into_iter().filter_map(died).collect()
}

#[test]
fn of_many_accused_members_only_the_silent_one_dies() {
    let mut world = World::new(in_ring_order(60));
    world.peers[30].is_silent = true;
    accuse(&mut world, 1..60);
    world.pass(Duration::from_secs(3));
    assert_eq!(deaths(&mut world), [world.peers[30].id.clone()]);
}

#[test]
fn endless_refutations_do_not_postpone_a_verdict() {
    let mut world = World::new(in_ring_order(40));
    world.peers[30].is_silent = true;
    accuse(&mut world, 30..40);
    for _ in 0..10 {
        accuse(&mut world, 1..20);
        world.pass(Duration::from_millis(300));
    }
    assert_eq!(deaths(&mut world), [world.peers[30].id.clone()]);
}

#[test]
fn after_refutations_an_accusation_spreads_only_once_it_is_verified() {
    let mut world = World::new(in_ring_order(40));
    let silent = world.peers[30].id.clone();
    world.peers[30].is_silent = true;
    accuse(&mut world, 1..20);
    world.pass(Duration::from_secs(1));

    accuse(&mut world, 30..31);
    let is_spread =
        |world: &mut World| world.ask(1, &silent).iter().any(|it| matches!(it.status, Status::Suspect { .. }));
    assert!(!is_spread(&mut world));
    world.pass(Duration::from_millis(200));
    assert!(is_spread(&mut world));
}

/// The first peer brings an accusation from a partition of 20 s.
fn accuse_long_ago(world: &mut World, accused: usize) {
    world.pass(Duration::from_secs(20));
    let peer = &world.peers[accused];
    let status = Status::Suspect { silent_ms: 17_000, failed_ms: 15_000 };
    world.peers[0].says = vec![entry(&peer.id, peer.run, 0, status)];
    world.call(0);
    assert!(world.events().iter().any(|event| matches!(event, EventKind::NodeSuspected { .. })));
}

#[test]
fn busy_node_verifies_an_old_accusation() {
    let mut world = World::with(in_ring_order(200), |config| config.detect_lateness = true);
    let stall = |world: &mut World| {
        world.now += Duration::from_millis(900);
        world.pass(Duration::from_millis(100));
    };
    accuse_long_ago(&mut world, 100);
    (0..8).for_each(|_| stall(&mut world));
    assert!(world.node.busy_since(world.now).is_some());
    assert_eq!(deaths(&mut world), []);
}

#[test]
fn one_failed_probe_brings_no_verdict_at_once_after_refutations() {
    let mut world = World::new(in_ring_order(200));
    world.peers[100].is_silent = true;
    // So many probes take longer than the usual time to refute.
    accuse(&mut world, 1..200);
    let was_probed = |world: &World| !world.peers[100].heard.is_empty();
    while !was_probed(&world) {
        world.pass(Duration::from_millis(50));
    }

    world.pass(Duration::from_secs(1));
    assert_eq!(deaths(&mut world), []);
    world.pass(Duration::from_secs(1));
    assert_eq!(deaths(&mut world), [world.peers[100].id.clone()]);
}

#[test]
fn accusation_by_a_busy_member_that_was_dead_is_withheld() {
    const BUSY_FOR_A_MILLISECOND: &[u8] = &[128, 7, 1];
    let mut world = World::new(in_ring_order(60));
    world.peers[40..52].iter_mut().for_each(|peer| peer.is_silent = true);
    accuse(&mut world, 40..52);
    world.pass(Duration::from_secs(10));
    assert_eq!(deaths(&mut world).len(), 12);

    let healthy = world.peers[20].id.clone();
    world.peers[40].says = vec![entry(&healthy, world.peers[20].run, 0, SUSPECT)];
    let packet = [&packed(world.peers[40].message(Kind::Open)), BUSY_FOR_A_MILLISECOND].concat();
    let exchange = world.node.accept(world.now, Ipv4Addr::LOCALHOST.into()).expect("there is room");
    let reply = world.node.handle_packet(world.now, Via::Accepted(exchange), &packet, &PeerIdentity::default());
    assert_eq!(reply.rejected, None);

    assert!(world.events().iter().any(|event| matches!(event, EventKind::NodeSuspected { .. })));
    assert!(world.ask(1, &healthy).iter().all(|it| matches!(it.status, Status::Live { .. })));
}
