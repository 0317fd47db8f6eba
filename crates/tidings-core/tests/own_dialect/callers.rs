//! Members that call and cannot be dialled, strangers, and what users send each other.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::MessageKind;
use tidings_core::wire::tidings::{Broadcast, Kind, Message, ProbeOutcome, Refusal, Report, UserMessage};

use crate::peers::*;

/// Lets so many seconds pass, in each of which the second peer calls.
fn pass_with_calls(world: &mut World, seconds: u64) {
    for _ in 0..seconds {
        world.call(1);
        world.pass(Duration::from_secs(1));
    }
}

#[test]
fn inbound_only_member_is_live_until_its_calls_stop() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1), Peer::new(id("caller", 1), 2)]);
    let caller = world.peers[1].id.clone();
    world.peers[1].is_silent = true;
    pass_with_calls(&mut world, 120);
    assert!(world.node.is_live(&caller));
    let stopped = world.now;
    while world.node.is_live(&caller) {
        world.pass(Duration::from_secs(1));
        assert!(world.now < stopped + Duration::from_secs(60), "it is still live");
    }
    let after = world.now.saturating_duration_since(stopped);
    assert!(after >= Duration::from_secs(4), "{after:?}");
}

fn user_message(id: u64) -> UserMessage {
    UserMessage { id, body: Bytes::from_static(b"hello"), answers: None }
}

#[test]
fn messages_are_accepted_only_from_proven_senders() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let opening = Message { messages: vec![user_message(1)], ..world.peers[0].message(Kind::Open) };
    let receipt = world.exchange(opening).receipt.expect("a receipt");
    assert_eq!((receipt.taken, receipt.refusal), (vec![1], None));
    assert_eq!(world.node.receive(world.now).map(|message| message.from), Some(world.peers[0].id.clone()));

    let mut stranger = Peer::new(id("stranger", 1), 9);
    let opening = Message { messages: vec![user_message(2)], ..stranger.message(Kind::Open) };
    let receipt = world.exchange(opening).receipt.expect("a receipt");
    assert_eq!((receipt.taken, receipt.refusal), (vec![], Some(Refusal::Unproven)));
    assert!(world.node.receive(world.now).is_none());
}

#[test]
fn query_answer_reaches_the_asker_with_the_query_id() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    let author = world.peers[0].hash();
    let query = Broadcast { author, id: 77, age_ms: 0, wait_ms: Some(5_000), body: Bytes::from_static(b"who?") };
    let opening = Message { broadcasts: vec![query], ..world.peers[0].message(Kind::Open) };
    world.exchange(opening);
    let query = world.node.receive(world.now).expect("the query");
    assert!(matches!(query.kind, MessageKind::Query { until, .. } if until > world.now));
    world.node.answer(world.now, &query, b"me").expect("there is room for an answer");
    world.pass(Duration::from_secs(2));
    let answers = world.peers[0].heard.iter().flat_map(|message| &message.messages);
    let answers: Vec<_> = answers.map(|message| (message.answers, &message.body[..])).collect();
    assert_eq!(answers.first(), Some(&(Some(77), &b"me"[..])));
}

#[test]
fn openings_carry_an_expiry_and_largest_packet_is_recorded() {
    let mut world = World::new(vec![Peer::new(id("a", 1), 1)]);
    world.pass(Duration::from_secs(10));
    let heard = &world.peers[0].heard;
    assert!(heard.iter().filter(|message| message.kind == Kind::Open).all(|message| message.void_after_ms > 0));
    let longest = heard.iter().map(|message| packed(message.clone()).len() as u64).max().expect("it was dialled");
    // Here each of them names its cluster; a node does so only where it introduces itself.
    assert!(world.node.stats().max_packet_bytes_sent + 20 >= longest, "{longest}");
}

#[test]
fn long_paused_node_that_cannot_dial_forgets_unmentioned_members() {
    const GRACE: Duration = Duration::from_secs(120);
    for (pause, is_kept) in [(GRACE / 10, true), (GRACE * 2, false)] {
        let peers = vec![Peer::new(id("gone", 1), 1), Peer::new(id("caller", 1), 2)];
        let mut world = World::with(peers, |config| config.failure_detector.dead_node_grace_period = GRACE);
        let (gone, caller) = (world.peers[0].id.clone(), world.peers[1].id.clone());
        world.peers.iter_mut().for_each(|peer| peer.is_silent = true);
        for _ in 0..20 {
            world.call(0);
            pass_with_calls(&mut world, 2);
        }
        world.now += pause;
        pass_with_calls(&mut world, 10);
        assert!(world.node.is_live(&gone), "its callers need time to name the member");
        pass_with_calls(&mut world, 10);
        assert_eq!(world.node.node_state(&gone).is_some(), is_kept, "after a pause of {pause:?}");
        assert_eq!((world.node.is_live(&gone), world.node.is_live(&caller)), (is_kept, true));
    }
}

/// The network may hold an opening message for longer than its reader allows for.
#[test]
fn outdated_probe_report_does_not_revive_a_member() {
    for is_overtaken in [false, true] {
        let mut world = World::new(vec![Peer::new(id("helper", 1), 1), Peer::new(id("gone", 1), 2)]);
        let (gone, target) = (world.peers[1].id.clone(), world.peers[1].hash());
        let held = world.peers[0].message(Kind::Open);
        world.peers[1].is_silent = true;
        world.pass(Duration::from_secs(40));
        assert!(!world.node.is_live(&gone));
        let opening = if is_overtaken { held } else { world.peers[0].message(Kind::Open) };
        let report = Some(Report { target, outcome: ProbeOutcome::Alive { age_ms: 0 } });
        world.exchange(Message { report, ..opening });
        assert_eq!(world.node.is_live(&gone), !is_overtaken);
    }
}

/// A kernel without a limit on retransmissions delivers a push on a kept connection when a partition ends.
#[test]
fn broadcast_that_arrives_again_minutes_later_is_read_once() {
    let mut world = World::new(in_ring_order(1));
    let push = |world: &mut World, id| {
        let author = &mut world.peers[0];
        let broadcast = Broadcast { author: author.hash(), id, age_ms: 0, wait_ms: None, body: Bytes::new() };
        let opening = Message { broadcasts: vec![broadcast], ..author.message(Kind::Open) };
        world.exchange(opening);
        world.node.receive(world.now).is_some()
    };

    assert!(push(&mut world, 1));
    world.pass(Duration::from_secs(200));
    assert!(push(&mut world, 2));
    assert!(!push(&mut world, 1));
}
