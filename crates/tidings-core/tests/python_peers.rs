//! How a node judges aiocluster peers: who is dead, and who is two.

use std::time::Duration;

use tidings_core::{EventKind, Instant, Node, NodeId};

use crate::python_peer::{PythonPeer, events, ours, pass};

#[allow(dead_code, reason = "the tests of aiocluster's defects need more of it")]
#[path = "aiocluster_defects/python_peer.rs"]
mod python_peer;

const SECOND: Duration = Duration::from_secs(1);

/// For so many seconds each of them dials the node and is dialled by it.
fn live(peers: &mut [&mut PythonPeer], now: &mut Instant, node: &mut Node, seconds: u32) {
    for _ in 0..seconds {
        for peer in &mut *peers {
            peer.dials(*now, node);
        }
        let before = *now;
        if let Some(peer) = peers.first_mut() {
            peer.is_dialled_by(now, node);
        }
        let passed = now.saturating_duration_since(before);
        pass(now, node, SECOND.saturating_sub(passed));
    }
}

#[test]
fn only_the_silent_peer_dies_after_six_intervals() {
    let mut now = Instant::from_secs(1);
    let mut node = ours("node", |_| ());
    let (mut a, mut b, mut silent) = (PythonPeer::new("a"), PythonPeer::new("b"), PythonPeer::new("silent"));
    live(&mut [&mut a, &mut b, &mut silent], &mut now, &mut node, 120);
    assert_eq!(node.live_nodes().len(), 4);
    events(&mut node);
    let fell_silent = now;
    while node.is_live(&silent.id) {
        live(&mut [&mut a, &mut b], &mut now, &mut node, 1);
        assert!(now < fell_silent + SECOND * 60, "it is still live");
    }
    let after = now.saturating_duration_since(fell_silent);
    assert!((SECOND * 5..=SECOND * 10).contains(&after), "{after:?}");
    let told = events(&mut node);
    assert!(matches!(&told[..], [EventKind::NodeDied { node, .. }] if *node == silent.id), "{told:?}");
    assert!(node.is_live(&a.id) && node.is_live(&b.id));
}

#[test]
fn losing_most_peers_reports_isolation_until_they_return() {
    let mut now = Instant::from_secs(1);
    let mut node = ours("node", |_| ());
    let mut peers = ["a", "b", "c", "d", "e"].map(PythonPeer::new);
    live(&mut peers.each_mut(), &mut now, &mut node, 60);
    events(&mut node);
    let reach = |node: &mut Node| {
        let told = events(node).into_iter().filter_map(|event| match event {
            EventKind::Isolated { reachable, known } => Some((false, reachable, known)),
            EventKind::Reconnected { reachable, known } => Some((true, reachable, known)),
            _ => None,
        });
        told.collect::<Vec<_>>()
    };
    let [a, b, ..] = &mut peers;
    live(&mut [a, b], &mut now, &mut node, 30);
    let told = reach(&mut node);
    assert!(matches!(told[..], [(false, 2.., 5)]), "{told:?}");
    live(&mut peers.each_mut(), &mut now, &mut node, 30);
    let told = reach(&mut node);
    assert!(matches!(told[..], [(true, 3.., 5)]), "{told:?}");
}

/// The conflicts that the node tells of while both of them run.
fn conflicts(node: &mut Node, first: &mut PythonPeer, second: &mut PythonPeer) -> Vec<(NodeId, NodeId)> {
    let mut now = Instant::from_secs(1);
    for _ in 0..300 {
        first.dials(now, node);
        second.dials(now, node);
        pass(&mut now, node, SECOND);
    }
    assert_eq!(node.conflicts(now).len(), 1);
    let told = events(node).into_iter().filter_map(|event| match event {
        EventKind::NodeConflict { node, other } => Some((node, other)),
        _ => None,
    });
    told.collect()
}

#[test]
fn name_conflict_between_peers_is_reported_once() {
    let (mut first, mut second) = (PythonPeer::run("py", 5), PythonPeer::run("py", 6));
    let told = conflicts(&mut ours("node", |_| ()), &mut first, &mut second);
    assert!(told == [(first.id.clone(), second.id.clone())] || told == [(second.id, first.id)], "{told:?}");
}

#[test]
fn conflict_over_own_name_is_reported_once() {
    let mut node = ours("node", |_| ());
    let (mut other, mut namesake) = (PythonPeer::new("py"), PythonPeer::run("node", 9));
    let told = conflicts(&mut node, &mut other, &mut namesake);
    assert_eq!(told, [(node.id().clone(), namesake.id)]);
}

#[test]
fn dead_node_needs_two_heartbeats_to_revive() {
    let mut now = Instant::from_secs(1);
    let mut node = ours("node", |_| ());
    let (mut other, mut paused) = (PythonPeer::new("other"), PythonPeer::new("paused"));
    live(&mut [&mut other, &mut paused], &mut now, &mut node, 60);
    live(&mut [&mut other], &mut now, &mut node, 60);
    assert!(!node.is_live(&paused.id));
    paused.dials(now, &mut node);
    assert!(!node.is_live(&paused.id), "that may have been under way");
    pass(&mut now, &mut node, SECOND);
    paused.dials(now, &mut node);
    pass(&mut now, &mut node, SECOND);
    paused.dials(now, &mut node);
    assert!(node.is_live(&paused.id));
}

#[test]
fn relayed_heartbeats_revive_a_forgotten_node() {
    let mut now = Instant::from_secs(1);
    let mut node = ours("node", |_| ());
    let (mut relay, mut paused) = (PythonPeer::new("relay"), PythonPeer::new("paused"));
    live(&mut [&mut relay, &mut paused], &mut now, &mut node, 60);
    live(&mut [&mut relay], &mut now, &mut node, 60);
    node.forget(now, &paused.id).expect("it is dead");
    assert!(node.snapshot(now).get(&paused.id).is_none());
    for _ in 0..60 {
        paused.dials_python(&mut relay);
        live(&mut [&mut relay], &mut now, &mut node, 1);
    }
    assert!(node.is_live(&paused.id));
}

/// It would take this node's word about itself alone for an answer to nobody.
#[test]
fn first_digest_to_a_relayed_node_lists_both_ends() {
    let mut now = Instant::from_secs(1);
    let mut node = ours("node", |_| ());
    let (mut relay, mut unseen) = (PythonPeer::new("relay"), PythonPeer::new("unseen"));
    unseen.dials_python(&mut relay);
    relay.dials(now, &mut node);
    let said = unseen.is_dialled_by(&mut now, &mut node);
    let named: Vec<&NodeId> = said.digest.entries.iter().map(|entry| &entry.node_id).collect();
    assert_eq!(named, [node.id(), &unseen.id]);
}
