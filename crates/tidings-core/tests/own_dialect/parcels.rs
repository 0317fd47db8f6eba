//! What a peer can make this node send with the field `branch`.

use std::time::Duration;

use prost::Message as _;
use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Kind, NodeHash, hash_of};
use tidings_core::{Outcome, PeerIdentity};

use crate::generated::{TidingsPacketPb, VersionsPb};
use crate::peers::*;

/// Returns a node among 200 peers that confirm every parcel.
fn world() -> World {
    let mut peers = in_ring_order(200);
    let confirmation = appendix(VersionsPb { branch: Some(0), ..VersionsPb::default() });
    peers.iter_mut().for_each(|peer| peer.appendix = confirmation.clone());
    let mut world = World::new(peers);
    world.opened.clear();
    world
}

fn appendix(versions: VersionsPb) -> Vec<u8> {
    TidingsPacketPb { versions: Some(versions), ..TidingsPacketPb::default() }.encode_to_vec()
}

fn versions_of(packet: &[u8]) -> VersionsPb {
    TidingsPacketPb::decode(packet).expect("a packet of this dialect").versions.unwrap_or_default()
}

/// The last peer sends a parcel with its write of `version`, below 128. Returns whether the node confirms it.
fn send(world: &mut World, version: u8, branch: u64) -> bool {
    let peer = world.peers.last_mut().expect("there are peers");
    let tag = (peer.hash().0 ^ u64::from(peer.run.number())).to_le_bytes();
    let updates = [&tag[..], &[version - 1, 2, 1, 4, b'k', 1, version]].concat();
    let mut parcel = packed(peer.message(Kind::Open));
    parcel.extend(appendix(VersionsPb { slice: 1, updates, branch: Some(branch), ..VersionsPb::default() }));

    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let reply = world.node.handle_packet(world.now, Via::Accepted(exchange), &parcel, &PeerIdentity::default());
    world.node.handle_closed(world.now, exchange, Outcome::Done);
    versions_of(&reply.packet.expect("an answer")).branch.is_some()
}

/// Returns the number of parcels that the node has sent since the last call.
fn parcels_sent(world: &mut World) -> usize {
    world.opened.drain(..).filter(|packet| versions_of(packet).branch.is_some()).count()
}

#[test]
fn parcel_for_the_whole_ring_goes_only_to_later_members_of_the_quarter() {
    let mut world = world();
    assert!(send(&mut world, 1, 0));
    world.pass(Duration::from_millis(100));

    let own = hash_of(CLUSTER, world.node.id());
    let got_parcel = |peer: &&Peer| peer.heard.iter().any(|message| message.kind == Kind::Open && message.known == 0);
    let recipients: Vec<NodeHash> = world.peers.iter().filter(got_parcel).map(Peer::hash).collect();
    assert!((1..=4).contains(&recipients.len()), "{recipients:?}");
    assert!(recipients.iter().all(|hash| *hash > own && hash.0 >> 62 == own.0 >> 62), "{recipients:?}");
}

#[test]
fn repeated_parcel_is_passed_on_once() {
    let mut world = world();
    send(&mut world, 1, 2);
    world.pass(Duration::from_millis(100));
    assert!(parcels_sent(&mut world) > 0);
    for _ in 0..100 {
        assert!(send(&mut world, 1, 2));
        world.pass(Duration::from_millis(100));
    }
    assert_eq!(parcels_sent(&mut world), 0);
}

#[test]
fn flood_of_writes_is_passed_on_ten_times_a_second() {
    let mut world = world();
    for version in 1..=120 {
        assert!(send(&mut world, version, 4));
        world.pass(Duration::from_millis(10));
    }
    let sent = parcels_sent(&mut world);
    assert!((10..=4 * 14).contains(&sent), "{sent}");
}

#[test]
fn node_that_lacks_earlier_writes_declines_the_branch() {
    let mut world = world();
    assert!(!send(&mut world, 2, 2));
    world.pass(Duration::from_millis(100));
    assert_eq!(parcels_sent(&mut world), 0);
}
