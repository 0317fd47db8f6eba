//! A member that answers nobody, from its silence to the verdict, and whom a node dials meanwhile.

use std::time::Duration;

use tidings_core::internal::NodeIo;
use tidings_core::wire::tidings::{Kind, Message, ProbeOutcome, Report};
use tidings_core::{Address, EventKind, Evidence, Instant, Liveness, NodeId};

use crate::peers::*;

/// Lets time pass. Whoever is asked about a silent peer reports that it did not answer. Gives how soon a node was declared
/// dead, and what was told of it.
pub(crate) fn until_dead(world: &mut World, within: Duration) -> Option<(Duration, Vec<EventKind>)> {
    let (began, mut told) = (world.now, Vec::new());
    while world.now < began + within {
        world.pass(Duration::from_millis(100));
        for helper in 0..world.peers.len() {
            let asked = world.peers[helper].heard.drain(..).filter_map(|message| message.ask).collect::<Vec<_>>();
            for target in asked {
                let is_silent = world.peers.iter().any(|peer| peer.hash() == target && peer.is_silent);
                if is_silent && !world.peers[helper].is_silent {
                    let report = Some(Report { target, outcome: ProbeOutcome::Failed { age_ms: 60 } });
                    let opening = Message { report, ..world.peers[helper].message(Kind::Open) };
                    world.exchange(opening);
                }
            }
        }
        told.extend(world.events());
        if told.iter().any(|event| matches!(event, EventKind::NodeDied { .. })) {
            return Some((world.now.saturating_duration_since(began), told));
        }
    }
    None
}

#[test]
fn unresponsive_member_is_suspected_then_dead_after_suspicion_time() {
    for others in [1, 2, 7] {
        let mut world = World::new((0..=others).map(|n| Peer::new(id(&format!("peer{n}"), 1), n + 1)).collect());
        world.pass(Duration::from_secs(20));
        let silent = world.peers[0].id.clone();
        world.peers[0].is_silent = true;
        let (after, told) = until_dead(&mut world, Duration::from_secs(60)).expect("it is found out");
        // It was heard of up to a round before it fell silent, and only this node looks for it.
        assert!((Duration::from_secs(3)..Duration::from_secs(40)).contains(&after), "{others} others: {after:?}");
        let [EventKind::NodeSuspected { node, evidence }, EventKind::NodeDied { node: dead, .. }] = &told[..] else {
            panic!("{others} others: {told:?}");
        };
        assert_eq!((node, dead), (&silent, &silent));
        // Each failure is worth less than two, so the first beyond the threshold of 12 is less than 14.
        let Evidence { detected_by, strength, .. } = evidence;
        assert!(
            detected_by == world.node.id() && strength.is_some_and(|it| (12.0..40.0).contains(&it)),
            "{evidence:?}"
        );
    }
}

/// There a single node that does not answer says little.
#[test]
fn suspicion_needs_more_failures_on_a_lossy_network() {
    let probes = |is_lossy: bool| {
        let mut world = World::new((0..8).map(|n| Peer::new(id(&format!("peer{n}"), 1), n + 1)).collect());
        for slice in 0..400 {
            world.peers.iter_mut().for_each(|peer| peer.is_silent = is_lossy && slice % 2 == 0);
            world.pass(Duration::from_millis(150));
        }
        world.events();
        world.peers.iter_mut().for_each(|peer| peer.is_silent = false);
        world.peers[0].is_silent = true;
        let before = world.node.stats().probes;
        until_dead(&mut world, Duration::from_secs(60)).expect("it is found out");
        world.node.stats().probes - before
    };
    let (usual, lossy) = (probes(false), probes(true));
    assert!(lossy >= 2 * usual, "{lossy} instead of {usual}");
}

#[test]
fn left_and_disallowed_members_are_never_dialled() {
    let away = NodeId::new("away", 1, Address::new("away", 7001));
    let peers = vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 2), Peer::new(away, 3)];
    let mut world = World::with(peers, |config| {
        config.seeds.truncate(1);
        config.dial_allowed = vec!["10.0.0.0/8:7000".parse().expect("a rule")];
    });
    world.peers[1].farewell = Some(world.peers[1].farewell());
    for _ in 0..10 {
        world.pass(Duration::from_secs(2));
        world.call(2);
    }
    assert!(world.node.left_nodes().contains(&world.peers[1].id));
    world.peers.iter_mut().for_each(|peer| peer.heard.clear());
    for _ in 0..20 {
        world.pass(Duration::from_secs(2));
        world.call(2);
    }
    let heard: Vec<usize> = world.peers.iter().map(|peer| peer.heard.len()).collect();
    assert!(heard[0] > 20 && heard[1..] == [0, 0], "{heard:?}");
}

#[test]
fn suspect_that_answers_recovers_and_counts_as_live() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 2)]);
    let (accused, run) = (world.peers[1].id.clone(), world.peers[1].run);
    let seen = |world: &World| {
        let snapshot = world.node.snapshot(world.now);
        snapshot.get(&accused).map(|member| (member.liveness, member.unchanged_for))
    };
    world.peers[1].is_silent = true;
    world.peers[0].says = vec![entry(&accused, run, 0, SUSPECT)];
    world.call(0);
    assert_eq!(seen(&world), Some((Liveness::Suspect, Duration::ZERO)));
    world.pass(Duration::from_secs(1));
    assert_eq!(seen(&world), Some((Liveness::Suspect, Duration::from_secs(1))));
    world.peers[1].is_silent = false;
    world.call(1);
    world.pass(Duration::from_millis(500));
    let (liveness, unchanged_for) = seen(&world).expect("it is known");
    assert!(
        liveness == Liveness::Live && unchanged_for <= Duration::from_millis(500),
        "{liveness:?} {unchanged_for:?}"
    );
    let told = world.events();
    let [EventKind::NodeSuspected { .. }, EventKind::NodeRecovered { node }] = &told[..] else { panic!("{told:?}") };
    assert_eq!(*node, accused);
}

/// The dead member's timer was set again and again for the last instant.
#[test]
fn death_near_the_maximum_instant_does_not_stop_the_node() {
    let mut world = World::new(vec![Peer::new(id("peer", 1), 1)]);
    world.pass(Duration::from_secs(20));
    world.now = Instant::FAR_FUTURE - Duration::from_secs(60);
    world.pass(Duration::from_secs(40));
    world.peers[0].is_silent = true;
    until_dead(&mut world, Duration::from_secs(19)).expect("it is found out");
    world.node.handle_timeout(Instant::FAR_FUTURE);
    assert_eq!(world.node.live_nodes().len(), 1);
}
