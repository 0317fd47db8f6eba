//! What questions about ended members cost, and what lies in their answers can do.

use std::time::Duration;

use prost::Message as _;
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, Status};
use tidings_core::{NodeId, Run};

use crate::peers::*;

const MINUTE: Duration = Duration::from_secs(60);
const RUN: Run = Run::new(1).expect("the number of a run");
const DEAD: Status = Status::Dead { silent_ms: 1_000, failed_ms: 1_000 };

/// The parts of `TidingsPacketPb` that these tests need. Entries stay encoded.
#[derive(prost::Message)]
struct PacketPb {
    #[prost(message, optional, tag = "110")]
    tidings: Option<TidingsPb>,
    #[prost(message, optional, tag = "114")]
    versions: Option<VersionsPb>,
}

#[derive(prost::Message)]
struct TidingsPb {
    #[prost(bytes = "vec", repeated, tag = "11")]
    rumours: Vec<Vec<u8>>,
}

#[derive(prost::Message)]
struct VersionsPb {
    #[prost(message, optional, tag = "20")]
    ended: Option<EndedPb>,
}

#[derive(prost::Message)]
struct EndedPb {
    #[prost(bytes = "vec", repeated, tag = "1")]
    entries: Vec<Vec<u8>>,
    #[prost(fixed64, optional, tag = "2")]
    cursor: Option<u64>,
}

/// Has a peer list `entries` as ended in all its answers, and announce another page.
fn claim_ended(peer: &mut Peer, entries: Vec<Entry>) {
    let packet = packed(Message { rumours: entries, ..peer.message(Kind::Answer) });
    let message = PacketPb::decode(&*packet).expect("a packet").tidings.expect("a message");
    let ended = Some(EndedPb { entries: message.rumours, cursor: Some(0) });
    peer.appendix = PacketPb { tidings: None, versions: Some(VersionsPb { ended }) }.encode_to_vec();
}

/// Returns how many exchanges about ended members the node opens within `time`, transfers included.
fn questions_within(world: &mut World, time: Duration) -> usize {
    world.opened.clear();
    world.pass(time);
    questions(world)
}

fn questions(world: &World) -> usize {
    let packets = world.opened.iter().map(|packet| PacketPb::decode(&**packet).expect("a packet"));
    packets.filter_map(|packet| packet.versions?.ended).count()
}

fn kill_last(world: &mut World) -> Peer {
    let dead = world.peers.pop().expect("a peer");
    world.peers[0].says = vec![entry(&dead.id, dead.run, 0, SUSPECT)];
    world.pass(Duration::from_secs(10));
    assert!(!world.node.is_live(&dead.id));
    dead
}

/// The first peer's pages are empty so far, but do not end.
fn fetching_world() -> World {
    let mut peers = in_ring_order(2);
    claim_ended(&mut peers[0], Vec::new());
    World::with(peers, |config| (config.limits.max_nodes, config.fetch_ended_within) = (1_000, MINUTE))
}

fn dead(id: &NodeId) -> Entry {
    entry(id, RUN, 0, DEAD)
}

#[test]
fn death_causes_one_question_to_each_member_of_a_small_cluster() {
    let mut world = World::new(in_ring_order(5));
    kill_last(&mut world);
    assert_eq!(questions_within(&mut world, 3 * MINUTE), 4);
}

#[test]
fn death_causes_one_question_a_minute_in_a_large_cluster() {
    let mut world = World::new(in_ring_order(30));
    kill_last(&mut world);
    world.pass(MINUTE);
    assert_eq!(questions_within(&mut world, 3 * MINUTE), 3);
}

#[test]
fn invented_version_costs_a_few_exchanges_a_round_until_the_lie_ends() {
    let mut world = World::new(in_ring_order(3));
    let owner = kill_last(&mut world);
    let lie = Entry { node: Named::Hash(owner.hash()), run: owner.run, max_version: 9, ..dead(&owner.id) };
    claim_ended(&mut world.peers[0], vec![lie]);
    world.pass(MINUTE);
    let questions = questions_within(&mut world, MINUTE);
    assert!((30..=4 * 60).contains(&questions), "{questions}");
    world.peers[0].appendix.clear();
    world.pass(Duration::from_secs(10));
    assert_eq!(questions_within(&mut world, MINUTE), 0);
}

#[test]
fn invented_ended_members_leave_room_and_cause_no_events() {
    let mut world = fetching_world();
    for page in 0..10 {
        claim_ended(&mut world.peers[0], (0..100).map(|number| dead(&id(&format!("n{page}-{number}"), 1))).collect());
        world.pass(Duration::from_secs(2));
    }
    assert_eq!(world.node.dead_nodes().len(), 1_000 / 8);
    assert_eq!(world.events(), []);
    let newcomer = id("newcomer", 1);
    world.peers[1].says = vec![entry(&newcomer, RUN, 0, LIVE)];
    world.call(1);
    assert!(world.node.is_live(&newcomer));
}

#[test]
fn endless_pages_are_given_up() {
    let mut world = fetching_world();
    world.pass(18 * MINUTE);
    assert_eq!(questions(&world), 1_024);
}

#[test]
fn page_cannot_end_or_replace_a_live_member() {
    let mut world = fetching_world();
    let live = world.peers[1].id.clone();
    let accused = entry(&live, world.peers[1].run, 0, DEAD);
    claim_ended(
        &mut world.peers[0],
        vec![accused, dead(&id(live.name(), 2)), dead(&id("node", 2)), dead(&id("other", 1))],
    );
    world.pass(MINUTE);
    assert_eq!(world.node.dead_nodes(), [id("other", 1)]);
    assert_eq!(world.events(), []);
}

#[test]
fn old_reports_bring_back_no_fetched_member() {
    let mut world = fetching_world();
    let ended = id("ended", 1);
    claim_ended(&mut world.peers[0], vec![dead(&ended)]);
    world.pass(Duration::from_secs(5));
    world.peers[1].says = vec![entry(&ended, RUN, 7, Status::Live { seen_ms: 5_000 })];
    world.call(1);
    assert_eq!(world.events(), []);
    world.node.forget(world.now, &ended).expect("it is listed as dead");
    world.pass(MINUTE);
    assert_eq!(world.node.dead_nodes(), []);
}
