//! Who is found dead, replaced or gone, and who is not.

use std::time::Duration;

use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, Status, hash_of};
use tidings_core::{Address, Config, EventKind, Liveness, NodeId, Run};

use crate::peers::*;

#[test]
fn accused_node_refutes_immediately_with_a_higher_incarnation() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (node, run, before) = (world.node.id().clone(), world.node.run(), world.node.incarnation());
    world.peers[0].says = vec![entry(&node, run, before, SUSPECT)];
    world.call(0);
    world.pass(Duration::from_secs(1));
    let refutes = |entry: &Entry| entry.incarnation > before && matches!(entry.status, Status::Live { .. });
    assert!(world.peers[1].was_told_of(&node).iter().any(refutes), "a peer that has accused nobody is told, too");
}

/// Whoever drops the future that tells of its farewell has left, and keeps running.
#[test]
fn left_member_is_checked_once_per_exchange_it_opens() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let leaving = world.peers[1].id.clone();
    world.peers[1].farewell = Some(world.peers[1].farewell());
    world.pass(Duration::from_secs(10));
    assert!(world.node.left_nodes().contains(&leaving));
    let before = world.node.stats().probes;
    for _ in 0..10 {
        world.call(1);
        world.pass(Duration::from_secs(1));
    }
    let probes = world.node.stats().probes - before;
    assert!((1..=10).contains(&probes) && !world.node.is_live(&leaving), "{probes}");
}

#[test]
fn undiallable_member_is_dead_once_it_stops_dialling() {
    let away = NodeId::new("away", 1, Address::new("away", 7001));
    let allowed = |config: &mut Config| {
        config.seeds.truncate(1);
        config.dial_allowed = vec!["10.0.0.0/8:7000".parse().expect("a rule")];
    };
    let mut world = World::with(vec![Peer::new(id("a", 1), 1), Peer::new(away.clone(), 1)], allowed);
    for _ in 0..20 {
        world.pass(Duration::from_secs(10));
        world.call(1);
    }
    // It was this process that heard nobody.
    world.now += Duration::from_secs(300);
    world.pass(Duration::from_secs(5));
    assert!(world.node.is_live(&away));
    world.call(1);
    world.events();
    world.pass(Duration::from_secs(90));
    let events = world.events();
    assert!(matches!(&events[..], [EventKind::NodeDied { node, .. }] if *node == away), "{events:?}");
    world.call(1);
    assert!(world.node.is_live(&away), "it is there again");
}

/// In a large cluster, an hour may lie between two times that a member dials this node.
#[test]
fn newcomer_does_not_condemn_newly_heard_undiallable_members() {
    let allowed = |config: &mut Config| config.dial_allowed = vec!["10.0.0.0/8:7000".parse().expect("a rule")];
    let mut world = World::with(vec![Peer::new(id("a", 1), 1)], allowed);
    let away = NodeId::new("away", 1, Address::new("away", 7001));
    let run = world.peers[0].run;
    world.peers[0].says = vec![entry(&away, run, 0, Status::Live { seen_ms: 3_000_000 })];
    world.call(0);
    world.pass(Duration::from_secs(10));
    assert!(world.node.is_live(&away));
    assert!(world.peers[0].heard.iter().any(|message| message.ask == Some(hash_of(CLUSTER, &away))));
}

/// The network of a machine may come back later than its processes.
#[test]
fn unanswered_node_after_long_sleep_is_isolated_without_accusing() {
    let mut world = World::new((0..5).map(|number| Peer::new(id(&format!("peer{number}"), 1), number + 1)).collect());
    world.now += Duration::from_secs(2 * 3_600);
    world.peers.iter_mut().for_each(|peer| peer.is_silent = true);
    world.events();
    world.pass(Duration::from_secs(4));
    let events = world.events();
    assert!(events.iter().any(|event| matches!(event, EventKind::Isolated { .. })), "{events:?}");
    world.peers.iter_mut().for_each(|peer| peer.is_silent = false);
    let told = world.call(0).rumours;
    let accuses = |entry: &Entry| matches!(entry.status, Status::Suspect { .. } | Status::Dead { .. });
    assert!(!told.iter().any(accuses), "{told:?}");
}

/// A node that ends and another one at its address a moment later: no exchange has failed.
#[test]
fn member_is_dead_when_another_takes_its_address() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let former = world.peers[0].id.clone();
    let newcomer = NodeId::new("newcomer", 2, former.gossip_advertise_addr().clone());
    world.peers[0] = Peer::new(newcomer.clone(), 2);
    world.pass(Duration::from_secs(20));
    assert!(world.node.is_live(&newcomer) && !world.node.is_live(&former), "{:?}", world.events());
}

/// The others have forgotten by then who ended meanwhile, and would take what this node says for news.
#[test]
fn node_gossips_no_stale_members_after_a_long_sleep() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let other = world.peers[1].id.clone();
    assert!(!world.ask(0, &other).is_empty());
    world.now += Duration::from_secs(3 * 3_600);
    assert_eq!(world.ask(0, &other), []);
    world.pass(Duration::from_secs(2));
    assert!(!world.ask(0, &other).is_empty());
}

#[test]
fn revived_member_is_unreachable_only_after_new_dial_failures() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let away = world.peers[0].id.clone();
    let is_out_of_reach = |world: &World| {
        let snapshot = world.node.snapshot(world.now);
        let member = snapshot.get(&away).expect("a known member");
        (member.is_live(), member.is_out_of_reach())
    };
    world.peers[0].is_silent = true;
    world.pass(Duration::from_secs(30));
    assert_eq!(is_out_of_reach(&world), (false, false));
    world.call(0);
    assert_eq!(is_out_of_reach(&world), (true, false), "nobody has dialled it since");
    for _ in 0..60 {
        world.pass(Duration::from_secs(1));
        world.call(0);
    }
    assert_eq!(is_out_of_reach(&world), (true, true));
}

#[test]
fn refuted_accusation_is_ignored() {
    let (accuser, accused) = (Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1));
    let (accused_id, run) = (accused.id.clone(), accused.run);
    let mut world = World::new(vec![accuser, accused]);
    world.peers[1].is_silent = true;
    world.pass(Duration::from_secs(1));
    world.peers[0].says = vec![entry(&accused_id, run, 1, Status::Live { seen_ms: 1_000 })];
    world.call(0);
    // Somebody who has not heard of that yet still says so.
    world.peers[0].says = vec![entry(&accused_id, run, 0, SUSPECT)];
    world.call(0);
    assert_eq!(world.events(), []);
    // The same with the incarnation that it has now is news.
    world.peers[0].says = vec![entry(&accused_id, run, 1, SUSPECT)];
    world.call(0);
    let events = world.events();
    assert!(matches!(&events[..], [EventKind::NodeSuspected { node, .. }] if *node == accused_id), "{events:?}");
}

/// An exchange that it opened before its end is read after the verdict.
#[test]
fn message_predating_its_last_failure_revives_no_member() {
    let mut world = World::with(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)], |config| {
        config.exchange_timeouts.packet = Duration::from_secs(10);
    });
    let (dead, run) = (world.peers[1].id.clone(), world.peers[1].run);
    world.peers[1].is_silent = true;
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    world.pass(Duration::from_secs(1));
    world.peers[0].says = vec![entry(&dead, run, 0, SUSPECT)];
    world.call(0);
    world.pass(Duration::from_secs(5));
    assert!(!world.node.is_live(&dead));
    let late = world.peers[1].message(Kind::Open);
    world.give(Via::Accepted(exchange), late);
    assert!(!world.node.is_live(&dead), "{:?}", world.events());
    world.call(1);
    assert!(world.node.is_live(&dead));
}

/// Its former address does not answer any more, and that is what stood against it.
#[test]
fn moving_to_a_new_address_clears_suspicion() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (former, run) = (world.peers[1].id.clone(), world.peers[1].run);
    let moved = NodeId::new("b", 2, Address::new("elsewhere", 7000));
    world.peers[1].id = moved.clone();
    world.peers[0].says = vec![entry(&former, run, 0, SUSPECT)];
    world.call(0);
    world.call(1);
    world.pass(Duration::from_secs(10));
    let snapshot = world.node.snapshot(world.now);
    assert_eq!(snapshot.get(&moved).map(|member| member.liveness), Some(Liveness::Live));
    let events = world.events();
    assert!(
        matches!(&events[..], [
        EventKind::NodeSuspected { .. },
        EventKind::NodeRecovered { node },
        EventKind::NodeMoved { old, .. },
    ] if *node == former && *old == former),
        "{events:?}"
    );
}

#[test]
fn forgotten_member_is_removed_from_the_compared_table() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let gone = world.peers[1].id.clone();
    world.peers[1].is_silent = true;
    world.pass(Duration::from_secs(20));
    world.node.forget(world.now, &gone).expect("it is dead");
    tidings_core::invariants::check(&world.node).expect("its row is gone");
}

#[test]
fn run_replacement_is_gossiped_to_peers() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let former = world.peers[1].id.clone();
    let former_run = world.peers[1].run;
    world.peers[1] = Peer::new(id("b", 2), 2);
    world.call(1);
    world.pass(Duration::from_secs(2));
    let says_so = |entry: &Entry| entry.run == former_run && matches!(entry.status, Status::Replaced { .. });
    assert!(world.peers[0].was_told_of(&former).iter().any(says_so));
}

/// Users would hear of a death for each restart.
#[test]
fn replacement_gossip_names_the_successor_and_causes_no_death() {
    let peers = ["a", "b", "c"].map(|name| Peer::new(id(name, 1), 1));
    let mut world = World::new(peers.into());
    let (former, run, successor) = (world.peers[1].id.clone(), world.peers[1].run, id("b", 2));
    // Nobody can dial the new run, and it was heard of before the former one answered this node for the last time.
    world.peers[1].is_silent = true;
    let is_new = entry(&successor, Run::new(2).expect("the number of a run"), 0, Status::Live { seen_ms: 5_000 });
    world.peers[0].says = vec![entry(&former, run, 0, Status::Replaced { silent_ms: 0 }), is_new];
    world.call(0);
    let told = world.call(2).rumours;
    assert!(told.iter().any(|entry| matches!(entry.status, Status::Replaced { .. })), "{told:?}");
    assert!(told.iter().any(|entry| matches!(&entry.node, Named::Id(id) if *id == successor)), "{told:?}");
    world.pass(Duration::from_secs(5));
    let events = world.events();
    let is_restart = |kind: &EventKind| matches!(kind, EventKind::NodeRestarted { new, .. } if *new == successor);
    assert!(events.iter().any(is_restart), "{events:?}");
    let is_death = |kind: &EventKind| matches!(kind, EventKind::NodeDied { node, .. } if *node == former);
    assert!(!events.iter().any(is_death), "{events:?}");
}

/// Whoever has not heard of a death yet would take the dead run for live for ever, since nobody speaks of it any more.
#[test]
fn death_is_gossiped_even_after_the_name_is_reused() {
    for is_successor_heard_of_first in [true, false] {
        let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
        let (former, former_run) = (world.peers[1].id.clone(), world.peers[1].run);
        let successor = entry(&id("b", 2), Run::new(2).expect("the number of a run"), 0, LIVE);
        // Nobody can dial the new run, so nothing but a second-hand report speaks for it.
        world.peers[1].is_silent = true;
        world.peers[0].says = vec![entry(&former, former_run, 0, SUSPECT)];
        world.call(0);
        for second in 0..8 {
            if is_successor_heard_of_first || second > 5 {
                world.peers[0].says = vec![successor.clone()];
                world.call(0);
            }
            world.pass(Duration::from_secs(1));
        }
        assert!(world.node.is_live(&id("b", 2)), "{:?}", world.events());
        let says_so = |entry: &Entry| entry.run == former_run && matches!(entry.status, Status::Replaced { .. });
        let answer = world.ask(0, &former);
        assert!(answer.iter().any(says_so), "heard of first: {is_successor_heard_of_first}: {answer:?}");
    }
}

#[test]
fn refused_leaver_does_not_dial_everybody_at_once() {
    let mut world = World::new((0..40).map(|number| Peer::new(id(&format!("p{number}"), 1), 1)).collect());
    world.peers.iter_mut().for_each(|peer| peer.is_silent = true);
    let before = world.node.stats().exchanges_opened;
    world.node.leave(world.now);
    world.pass(Duration::from_millis(50));
    let opened = world.node.stats().exchanges_opened - before;
    assert!((3..=20).contains(&opened), "{opened} exchanges");
}

#[test]
fn probe_budget_is_per_second_regardless_of_round_length() {
    const BUDGET: u32 = 20;
    let peers = (0..10).map(|number| Peer::new(id(&format!("peer{number}"), 1), 1)).collect();
    let mut world = World::with(peers, |config| {
        config.gossip_interval = Duration::from_millis(50);
        config.detection.probe_budget = BUDGET;
        // So much evidence takes many probes.
        config.detection.threshold = 100.0;
    });
    world.peers[7..].iter_mut().for_each(|peer| peer.is_silent = true);
    let is_probe = |message: &&Message| message.kind == Kind::Probe || message.ask.is_some();
    let mut most = 0;
    for _ in 0..5 {
        world.pass(Duration::from_secs(1));
        let probes = world.peers.iter_mut().flat_map(|peer| std::mem::take(&mut peer.heard));
        most = most.max(probes.filter(|message| is_probe(&message)).count());
    }
    // A second of the test may hold parts of two seconds of the budget.
    assert!((1..=2 * BUDGET as usize).contains(&most), "{most} probes in a second");
}

#[test]
fn probe_exchange_has_no_follow_up_message() {
    let mut world = World::new(["a", "b", "c"].map(|name| Peer::new(id(name, 1), 1)).into());
    let (suspect, run, probed) = (world.peers[1].id.clone(), world.peers[1].run, world.peers[2].id.clone());
    world.peers[1].is_silent = true;
    // There is a suspect to speak of, but whoever is probed reads no more than the probe.
    world.peers[0].says = vec![entry(&suspect, run, 0, SUSPECT)];
    world.call(0);
    world.ask(0, &probed);
    world.pass(Duration::from_millis(50));
    let heard: Vec<Kind> = world.peers[2].heard.iter().map(|message| message.kind).collect();
    let probe = heard.iter().position(|kind| *kind == Kind::Probe).expect("a probe");
    assert_ne!(heard.get(probe + 1), Some(&Kind::More), "{heard:?}");
}

#[test]
fn forgotten_node_returns_only_if_alive_since() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("b", 1), 1)]);
    let (gone, run) = (world.peers[1].id.clone(), world.peers[1].run);
    world.peers[1].is_silent = true;
    world.peers[0].says = vec![entry(&gone, run, 0, Status::Left { seen_ms: 0 })];
    world.call(0);
    world.pass(Duration::from_secs(8));
    world.node.forget(world.now, &gone).expect("it has left");

    // It talked to others for longer than to this node.
    world.peers[0].says = vec![entry(&gone, run, 0, Status::Live { seen_ms: 1_000 })];
    world.call(0);
    assert!(world.node.node_state(&gone).is_none());
    world.pass(Duration::from_secs(2));
    world.peers[0].says = vec![entry(&gone, run, 0, LIVE)];
    world.call(0);
    assert!(world.node.node_state(&gone).is_some());
}
