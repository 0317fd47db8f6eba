//! Two runs under one name: when the second takes the place of the first, and what users are told.

use std::time::Duration;

use tidings_core::internal::{Delta, Handshake, NodeIo};
use tidings_core::wire::tidings::{Entry, Kind, Message, Status};
use tidings_core::{Address, EventKind, Lifetime, NodeId, Run};

use crate::peers::*;
use crate::verdicts::until_dead;

/// The node, a relay, and the current run of the name "b".
fn relay_and_current() -> (World, NodeId) {
    let current = id("b", 5);
    (World::new(vec![Peer::new(id("relay", 1), 1), Peer::new(current.clone(), 2)]), current)
}

/// The relay says that another run of "b" was alive so long ago. Returns that run's id.
fn hear_of_rival(world: &mut World, seen_ms: u64) -> NodeId {
    let rival = NodeId::new("b", 4, Address::new("elsewhere", 7000));
    world.peers[0].says = vec![entry(&rival, Run::new(3).expect("the number of a run"), 0, Status::Live { seen_ms })];
    world.call(0);
    rival
}

/// The current run calls for the last time, and the relay accuses it. Returns after the verdict is due.
fn crash_current(world: &mut World) {
    world.call(1);
    world.peers[1].is_silent = true;
    world.pass(Duration::from_secs(2));
    let accused = Status::Suspect { silent_ms: 2_000, failed_ms: 0 };
    world.peers[0].says = vec![entry(&world.peers[1].id, world.peers[1].run, 0, accused)];
    world.call(0);
    world.pass(Duration::from_secs(4));
}

/// Otherwise users would keep the dead run and its key-values for ever.
#[test]
fn dead_run_is_reported_forgotten_when_its_successor_joins() {
    let (mut world, current) = relay_and_current();
    crash_current(&mut world);
    assert_eq!(world.node.dead_nodes(), std::slice::from_ref(&current));
    world.events();
    let successor = id("b", 6);
    world.peers[1] = Peer::new(successor.clone(), 3);
    world.call(1);
    assert_eq!(world.events(), [EventKind::NodeForgotten { node: current }, EventKind::NodeJoined { node: successor }]);
}

/// The relay may have missed that the current run replaced the rival.
#[test]
fn relayed_run_replaces_dead_current_run_only_if_seen_later() {
    // The current run was last seen six seconds before the relay speaks.
    for (seen_ms, takes_the_name) in [(8_000, false), (3_000, true)] {
        let (mut world, current) = relay_and_current();
        crash_current(&mut world);
        assert_eq!(world.node.dead_nodes(), std::slice::from_ref(&current));
        let rival = hear_of_rival(&mut world, seen_ms);
        assert_eq!(world.node.is_live(&rival), takes_the_name, "seen {seen_ms} ms ago");
        assert_eq!(world.node.node_state(&current).is_none(), takes_the_name, "seen {seen_ms} ms ago");
    }
}

#[test]
fn losing_claimant_does_not_delay_the_current_runs_death() {
    let (mut world, current) = relay_and_current();
    let rival = hear_of_rival(&mut world, 2_000);
    crash_current(&mut world);
    let told = world.events();
    assert!(matches!(told.last(), Some(EventKind::NodeDied { node, .. }) if *node == current), "{told:?}");
    assert!(!world.node.is_live(&current) && !world.node.is_live(&rival));
}

/// All others hold another process with the same id, so nobody accuses the run that this node holds.
#[test]
fn silent_member_is_dialled_when_peers_report_another_run() {
    // With one exchange per round, the node dials only the first peer. It would miss the calls only of the last.
    let mut world = World::with(in_ring_order(3), |config| config.gossip_count = 1);
    let (twin, other_run) = (world.peers[1].id.clone(), Run::new(9).expect("the number of a run"));
    world.peers[1].is_silent = true;
    let mut is_live_after_report = |silence| {
        world.pass(Duration::from_secs(silence));
        assert!(world.node.is_live(&twin), "nothing has made the node dial it");
        world.peers[0].says = vec![entry(&twin, other_run, 0, Status::Dead { silent_ms: 5_000, failed_ms: 1_000 })];
        world.call(0);
        until_dead(&mut world, Duration::from_secs(12));
        world.node.is_live(&twin)
    };
    assert!(is_live_after_report(1), "it was seen a moment ago");
    assert!(!is_live_after_report(30));
}

/// The sweep of a round would take over twelve rounds to visit a hundred members.
#[test]
fn stale_claimant_is_dialled_promptly_but_not_repeatedly() {
    let mut world = World::new(in_ring_order(100));
    let rival = NodeId::new(world.peers[1].id.name(), 2, Address::new("elsewhere", 7000));
    world.peers.push(Peer { is_silent: true, ..Peer::new(rival.clone(), 101) });
    // The node has known the current run for twenty seconds.
    world.peers[0].says = vec![entry(&rival, world.peers[100].run, 0, Status::Live { seen_ms: 25_000 })];
    world.call(0);
    world.pass(Duration::from_secs(1));
    assert_eq!(world.peers[100].heard.len(), 1);
    world.pass(Duration::from_secs(9));
    assert!(world.peers[100].heard.len() <= 4, "three questions, and one of the sweep");
}

/// The node has missed the current run's farewell, and its peers list only the successor.
#[test]
fn contested_current_run_that_a_peer_does_not_list_is_dialled_at_once() {
    let mut world = World::with(in_ring_order(2), |config| config.gossip_count = 1);
    let successor = NodeId::new(world.peers[1].id.name(), 2, Address::new("elsewhere", 7000));
    world.call(1);
    world.peers[1].is_silent = true;
    world.peers.push(Peer { is_silent: true, ..Peer::new(successor, 3) });
    world.call(2);
    world.peers[0].wants = vec![world.peers[1].hash()];
    world.pass(Duration::from_secs(1));
    assert!(!world.peers[1].heard.is_empty());
}

/// The node hears of another `generation` of a member, from a peer that `lists_current` or not. Returns whether the
/// node dials that process within two rounds, which is before the sweep of so many members reaches it.
fn dials_claimant(is_starved: bool, lists_current: bool, generation: u64) -> bool {
    let mut world =
        World::with(in_ring_order(100).into_iter().chain([Peer::new(id("b", 5), 20)]).collect(), |config| {
            config.detect_lateness = true
        });
    let lateness = Duration::from_millis(if is_starved { 400 } else { 0 });
    world.now = world.node.poll_timeout().expect("a next round") + lateness;
    world.node.handle_timeout(world.now);
    world.pass(Duration::from_millis(10));
    assert_eq!(world.node.busy_since(world.now).is_some(), is_starved);

    let claimant = Peer::new(NodeId::new("b", generation, Address::new("elsewhere", 7000)), 30);
    world.peers[0].says = vec![entry(&claimant.id, claimant.run, 0, LIVE)];
    world.peers.push(claimant);
    world.call(0);

    if !lists_current {
        world.peers[0].wants = vec![world.peers[100].hash()];
    }
    world.pass(Duration::from_secs(2));
    !world.peers[101].heard.is_empty()
}

#[test]
fn starved_node_dials_the_successor_of_a_member_that_a_peer_does_not_list() {
    assert!(dials_claimant(true, false, 6));
    assert!(!dials_claimant(false, false, 6), "the node can afford to check on the current run");
    assert!(!dials_claimant(true, true, 6), "the peer may list the current run too");
    assert!(!dials_claimant(true, false, 4), "it began before the current run");
}

#[test]
fn busy_current_run_gets_no_extra_time_once_it_is_reported_replaced() {
    const BUSY_FOR_A_MILLISECOND: &[u8] = &[128, 7, 1];
    let (mut world, current) = relay_and_current();
    world.peers[1].appendix = BUSY_FOR_A_MILLISECOND.to_vec();
    world.pass(Duration::from_secs(3));
    world.peers[1].is_silent = true;
    world.pass(Duration::from_secs(1));
    let successor = hear_of_rival(&mut world, 0);
    world.peers[0].says = vec![entry(&current, world.peers[1].run, 0, Status::Replaced { silent_ms: 0 })];
    world.call(0);
    world.pass(Duration::from_secs(5));
    assert!(world.node.is_live(&successor));
}

/// The entry of a claimant has its full id and no version.
#[test]
fn entry_with_the_owners_full_id_confirms_the_version_that_it_shows() {
    let (mut world, _) = relay_and_current();
    world.node.set(world.now, "key", "value", Lifetime::Forever).expect("room for a key");
    let as_claimant = entry(world.node.id(), world.node.run(), 0, LIVE);
    let as_current = Entry { max_version: 1, ..as_claimant.clone() };

    for (entry, copies) in [(as_claimant, 0), (as_current, 1)] {
        world.peers[0].says = vec![entry];
        world.call(0);
        assert_eq!(world.node.copies(1), copies);
    }
}

/// The node asks the leaver whether the farewell is real, and its successor answers.
#[test]
fn relayed_farewell_is_believed_when_a_successor_takes_over() {
    let (mut world, current) = relay_and_current();
    let delta = Delta { node_deltas: vec![world.peers[1].farewell()] };
    let relayed = Message { delta, ..world.peers[0].message(Kind::Open) };
    world.peers[1] = Peer::new(id("b", 6), 3);
    world.exchange(relayed);
    world.pass(Duration::from_secs(1));

    let mut told = world.events();
    told.retain(|kind| !matches!(kind, EventKind::KeyChanged { .. }));
    let (left, forgotten) = (EventKind::NodeLeft { node: current.clone() }, EventKind::NodeForgotten { node: current });
    assert_eq!(told, [left, forgotten, EventKind::NodeJoined { node: id("b", 6) }]);
}

/// The first peer says again and again that the last one has restarted. Returns the id of that run.
fn hear_of_restart(world: &mut World) -> NodeId {
    let successor = id(world.peers[19].id.name(), 2);
    for _ in 0..8 {
        world.peers[0].says = vec![entry(&successor, Run::new(99).expect("the number of a run"), 0, LIVE)];
        world.call(0);
        world.pass(Duration::from_millis(50));
    }
    successor
}

#[test]
fn reported_restart_at_the_same_address_is_checked_at_once() {
    let mut world = World::with(in_ring_order(20), |config| config.gossip_count = 1);
    world.peers[19] = Peer::new(id(world.peers[19].id.name(), 2), 99);
    let successor = hear_of_restart(&mut world);
    assert!(world.node.is_live(&successor));
}

#[test]
fn invented_restart_costs_one_probe_and_replaces_nobody() {
    let mut world = World::with(in_ring_order(20), |config| config.gossip_count = 1);
    let probes = world.node.stats().probes;
    hear_of_restart(&mut world);
    assert_eq!((world.node.stats().probes - probes, world.events()), (1, Vec::new()));
}

/// The node hears of generation 5 of "b", which `answers` its dials or not. Returns whether the node then lists `caller`,
/// which has the same name at an address where nobody answers.
fn lists_caller(handshake: Handshake, is_starved: bool, answers: bool, (generation, run): (u64, u32)) -> bool {
    let current = Peer::new(id("b", 5), 20);
    let introduction = entry(&current.id, current.run, 0, LIVE);
    // No accusation results, because the relays report no failed probes.
    let mut world = World::with(in_ring_order(5).into_iter().chain(answers.then_some(current)).collect(), |config| {
        config.detect_lateness = true
    });
    world.node.set_handshake(world.now, handshake);
    world.peers[0].says = vec![introduction];
    world.call(0);
    world.pass(Duration::from_secs(4));

    if is_starved {
        world.now = world.node.poll_timeout().expect("a next round") + Duration::from_millis(400);
        world.node.handle_timeout(world.now);
    }
    world.pass(Duration::from_millis(200));
    assert!(world.node.is_live(&id("b", 5)));
    assert_eq!(world.node.busy_since(world.now).is_some(), is_starved);

    let mut caller = Peer::new(NodeId::new("b", generation, Address::new("elsewhere", 7000)), run);
    world.exchange(caller.message(Kind::Open));
    world.node.is_live(&caller.id)
}

/// After a restart of most members, the node would need minutes to dial them all.
#[test]
fn starved_node_with_a_key_lists_a_restarted_member_when_it_calls() {
    assert!(lists_caller(Handshake::Key, true, false, (6, 30)));
}

#[test]
fn any_other_caller_has_to_answer_a_dial_to_take_a_name() {
    assert!(!lists_caller(Handshake::None, true, false, (6, 30)), "it may be a stranger");
    assert!(!lists_caller(Handshake::Key, false, false, (6, 30)), "the node can afford the dial");
    assert!(!lists_caller(Handshake::Key, true, true, (6, 30)), "the current run answers");
    assert!(!lists_caller(Handshake::Key, true, false, (4, 30)), "it began before the current run");
    assert!(!lists_caller(Handshake::Key, true, false, (6, 20)), "it claims that the current run has moved");
}
