//! A farewell behind a value that is too long for news: the report of the leave travels ahead of it.

use std::time::Duration;

use tidings_core::internal::{Delta, KeyValueUpdate, NodeDelta};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, Status};
use tidings_core::{EventKind, Run, ValueStatus};

use crate::peers::*;

const RELAY: usize = 0;
const MEMBER: usize = 1;
const READER: usize = 2;

/// Long enough for a probe and a wave of news.
const MOMENT: Duration = Duration::from_millis(200);

#[derive(Debug, PartialEq)]
enum Ending {
    Leave,
    Crash,
}

fn world() -> World {
    World::new(vec![Peer::new(id("relay", 1), 1), Peer::new(id("member", 1), 2), Peer::new(id("reader", 1), 3)])
}

/// Returns the member's last writes: a value of `len` bytes, and its farewell.
fn last_writes(world: &World, len: usize) -> NodeDelta {
    let mut delta = world.peers[MEMBER].farewell();
    delta.key_values[0].version = 2;

    let value = "x".repeat(len).into();
    delta.key_values.insert(0, KeyValueUpdate { key: "load".into(), value, version: 1, status: ValueStatus::Set });
    NodeDelta { max_version: Some(2), sender_complete_version: Some(2), ..delta }
}

/// Makes the member answer with its farewell, but without the value before it. Returns that delta.
fn begin_leave(world: &mut World) -> NodeDelta {
    let mut delta = NodeDelta { from_version_excluded: 1, ..last_writes(world, 0) };
    delta.key_values.remove(0);
    world.peers[MEMBER].farewell = Some(delta.clone());
    delta
}

fn report(world: &World, seen_ms: u64) -> Entry {
    let member = &world.peers[MEMBER];
    let left = entry(&member.id, member.run, 0, Status::Left { seen_ms });
    Entry { node: Named::Hash(member.hash()), max_version: 2, ..left }
}

fn relay_report(world: &mut World, seen_ms: u64) {
    world.peers[RELAY].says = vec![report(world, seen_ms)];
    world.call(RELAY);
}

fn relay_delta(world: &mut World, delta: NodeDelta) {
    let opening = world.peers[RELAY].message(Kind::Open);
    world.exchange(Message { delta: Delta { node_deltas: vec![delta] }, ..opening });
}

/// Returns the reports of a leave that the node has sent to the reader since the last call.
fn passed_on(world: &mut World) -> Vec<Entry> {
    let member = world.peers[MEMBER].id.clone();
    let mut entries = world.peers[READER].was_told_of(&member);
    entries.retain(|entry| matches!(entry.status, Status::Left { .. }));
    entries
}

/// Starts another process at the member's address, and returns what users are told of the former one.
fn restart(world: &mut World) -> Vec<Ending> {
    let generation = world.peers[MEMBER].id.generation_id() + 1;
    world.peers[MEMBER] = Peer::new(id("member", generation), 10 + u32::try_from(generation).expect("a small number"));
    world.call(MEMBER);
    world.pass(Duration::from_secs(2));
    assert!(world.node.is_live(&id("member", generation)));
    endings(world)
}

fn endings(world: &mut World) -> Vec<Ending> {
    let ending = |kind| match kind {
        EventKind::NodeLeft { .. } => Some(Ending::Leave),
        EventKind::NodeDied { .. } | EventKind::NodeRestarted { .. } => Some(Ending::Crash),
        _ => None,
    };
    world.events().into_iter().filter_map(ending).collect()
}

#[test]
fn restart_after_a_reported_leave_is_a_leave_but_the_next_kill_is_not() {
    let mut world = world();
    let stale = report(&world, 0);
    relay_report(&mut world, 0);
    assert_eq!(restart(&mut world), [Ending::Leave]);

    world.peers[RELAY].says = vec![stale];
    world.call(RELAY);
    assert_eq!(restart(&mut world), [Ending::Crash]);
}

#[test]
fn farewell_beyond_a_gap_counts_as_a_report() {
    let mut world = world();
    let farewell = begin_leave(&mut world);
    relay_delta(&mut world, farewell);
    assert_eq!(restart(&mut world), [Ending::Leave]);
}

#[test]
fn answers_of_a_leaving_member_do_not_refute_the_report() {
    let mut world = world();
    begin_leave(&mut world);
    relay_report(&mut world, 0);
    world.pass(Duration::from_secs(1));
    assert_eq!(endings(&mut world), [], "its last writes may still arrive");
    assert_eq!(restart(&mut world), [Ending::Leave]);
}

#[test]
fn news_has_a_report_only_if_the_farewell_does_not_fit() {
    for (len, is_reported) in [(20, false), (700, true), (4_096, true)] {
        let mut world = world();
        begin_leave(&mut world);
        let writes = last_writes(&world, len);
        relay_delta(&mut world, writes);
        world.pass(MOMENT);
        assert_eq!(passed_on(&mut world).iter().any(|entry| entry.max_version == 2), is_reported, "{len} bytes");
    }
}

/// Readers fetch the version in an entry from its sender, and the owner counts that version as a copy.
#[test]
fn report_is_passed_on_with_its_age_and_the_version_held_here() {
    let mut world = world();
    begin_leave(&mut world);
    relay_report(&mut world, 3_000);
    world.pass(MOMENT);

    let entries = passed_on(&mut world);
    assert!(!entries.is_empty());
    for entry in entries {
        assert!(matches!(entry, Entry { status: Status::Left { seen_ms: 3_000.. }, max_version: 0, .. }), "{entry:?}");
    }
}

#[test]
fn equal_fingerprint_does_not_show_that_a_peer_has_the_report() {
    let mut world = world();
    relay_report(&mut world, 0);
    let fingerprint = world.call(RELAY).fingerprint;

    let opening = Message { fingerprint, ..world.peers[READER].message(Kind::Open) };
    world.peers[READER].heard = vec![world.exchange(opening)];
    assert_eq!(passed_on(&mut world).len(), 1);
}

#[test]
fn report_prompts_a_fetch_and_no_event() {
    let mut world = world();
    world.peers[MEMBER].is_silent = true;
    relay_report(&mut world, 0);
    world.pass(MOMENT);

    let member = world.peers[MEMBER].hash();
    assert!(world.peers[RELAY].heard.iter().any(|message| message.wants.contains(&member)));
    assert_eq!(world.events(), []);
}

#[test]
fn kill_after_writes_that_have_not_arrived_is_a_crash() {
    let mut world = world();
    world.hear_of_more();
    let mut beyond_gap = begin_leave(&mut world);
    beyond_gap.key_values[0].key = "other".into();
    relay_delta(&mut world, beyond_gap);
    assert_eq!(restart(&mut world), [Ending::Crash]);
}

#[test]
fn leave_of_another_run_with_the_same_id_excuses_no_kill() {
    let mut world = world();
    let run = Run::new(77).expect("the number of a run");
    world.peers[RELAY].says = vec![Entry { run, ..report(&world, 0) }];
    let farewell = NodeDelta { run: Some(run), ..begin_leave(&mut world) };
    relay_delta(&mut world, farewell);
    assert_eq!(restart(&mut world), [Ending::Crash]);
}

#[test]
fn false_report_does_not_hide_a_death() {
    let mut world = world();
    world.peers[MEMBER].is_silent = true;
    relay_report(&mut world, 0);
    world.pass(Duration::from_secs(2));

    let accused = Status::Suspect { silent_ms: 2_000, failed_ms: 0 };
    world.peers[READER].says = vec![Entry { status: accused, ..report(&world, 0) }];
    world.pass(Duration::from_secs(20));
    assert_eq!(endings(&mut world), [Ending::Crash]);
}

/// If its echo counted, the lie would circulate for ever.
#[test]
fn false_report_ends_with_the_members_answer_and_its_echo_is_ignored() {
    let mut world = world();
    relay_report(&mut world, 0);
    world.pass(MOMENT);

    relay_report(&mut world, 200);
    world.peers[READER].heard = vec![world.call(READER)];
    assert_eq!(passed_on(&mut world), []);
    assert_eq!(restart(&mut world), [Ending::Crash]);
}

#[test]
fn false_report_ends_if_a_member_that_cannot_be_dialled_keeps_calling() {
    let mut world = world();
    world.peers[MEMBER].is_silent = true;
    relay_report(&mut world, 0);
    for _ in 0..14 {
        world.pass(Duration::from_millis(500));
        world.call(MEMBER);
    }
    assert_eq!(restart(&mut world), [Ending::Crash]);
}

#[test]
fn false_report_does_not_spoil_a_later_leave() {
    let mut world = world();
    relay_report(&mut world, 0);
    world.pass(Duration::from_secs(2));
    relay_report(&mut world, 0);
    assert_eq!(restart(&mut world), [Ending::Leave]);
}
