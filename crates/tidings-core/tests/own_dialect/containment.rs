//! A peer brings many accusations at once, as one of an older version does after a cut. No refutation arrives as news.

use std::time::Duration;

use tidings_core::wire::tidings::Status;
use tidings_core::{EventKind, NodeId};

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
