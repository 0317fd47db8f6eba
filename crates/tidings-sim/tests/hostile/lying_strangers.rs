//! A single lying stranger cannot corrupt the cluster, because nodes believe what a member reports about itself in a
//! direct exchange.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, Dialect, NodeId};
use tidings_sim::internal::{Holding, Stranger};
use tidings_sim::{ForgedAddress, ForgedGeneration, Lie, LinkConfig, World, address};

/// The index of the stranger's address.
const STRANGER: usize = 900;
/// The maximum number of members that a node may consider not live while one stranger lies.
const MOST_SUSPECTS: usize = 3;
/// The time after the last lie within which the cluster must recover.
const SOON: Duration = Duration::from_secs(30);
/// An increase larger than any peer accepts or any owner catches up with.
const BEYOND: u64 = 3 << 30;

/// Creates a stranger that tells `lie` once, about a node from `about` and to a node from `tells`.
fn liar(about: &[usize], lie: Lie, tells: &[usize]) -> Stranger {
    let id = NodeId::new("stranger", 1, address(STRANGER));
    let mut stranger = Stranger::new(id, tells.iter().map(|index| address(*index)).collect());
    stranger.about = about.iter().map(|index| format!("node{index}")).collect();
    stranger.lies = vec![lie];
    stranger.most = 1;
    stranger
}

/// Runs the stranger for a minute, and removes it. Returns the problems seen during that time, and those that remain a
/// minute later.
fn suffers(world: &mut World, nodes: usize, stranger: Stranger) -> Vec<String> {
    let all: Vec<usize> = (0..nodes).collect();
    let mut wrongs = Vec::new();
    let stranger = world.add_stranger(stranger);
    let mut most = 0;
    let end = world.now() + Duration::from_secs(60);
    while world.now() < end {
        world.run_until(world.now() + Duration::from_millis(100));
        most = most.max(most_missing(world, &all));
    }
    assert!(world.lies_told(stranger) > 0, "the stranger never lied");
    world.retire(stranger);
    if most > MOST_SUSPECTS {
        wrongs.push(format!("up to {most} of {nodes} were not live at some node"));
    }
    let ended = obituaries(world);
    if let Some((index, first)) = ended.first() {
        wrongs
            .push(format!("{} nodes were reported dead or replaced, the first by node {index}: {first}", ended.len()));
    }
    // Wait twice the recovery time, to check that the recovery lasts.
    world.run_until(world.now() + SOON * 2);
    if !agree(world, &all) {
        let missing = most_missing(world, &all);
        wrongs.push(format!("the live sets are wrong a minute after the lies; a node lacks {missing} of {nodes}"));
    }
    wrongs.extend(wrong_values(world, &all));
    wrongs
}

fn five() -> World {
    let mut world = cluster(1, 5, |_| ());
    for index in 0..5 {
        set(&mut world, index, "role", &format!("role of {index}"));
    }
    world.run_until(secs(20));
    world
}

#[test]
fn forged_huge_heartbeat_causes_no_death() {
    let mut world = five();
    let wrongs = suffers(&mut world, 5, liar(&[1], Lie::Raise { heartbeat: BEYOND, version: 0 }, &[2]));
    assert_eq!(wrongs, [""; 0]);
}

#[test]
fn forged_huge_version_does_not_freeze_key_values() {
    let mut world = five();
    let stranger = world.add_stranger(liar(&[1], Lie::Keys { above: BEYOND }, &[2]));
    world.run_until(secs(30));
    assert!(world.lies_told(stranger) > 0);
    world.retire(stranger);
    set(&mut world, 1, "role", "another");
    world.run_until(secs(90));
    let after: Vec<_> = (0..5).map(|index| value(&world, index, &id_of(&world, 1), "role")).collect();
    assert_eq!(after, vec![Some("another".to_string()); 5]);
}

#[test]
fn repeated_forged_jumps_cannot_exhaust_the_owners_counters() {
    let mut world = five();
    let by = (1 << 31) - 5_000;
    let mut walker = liar(&[1], Lie::Raise { heartbeat: by, version: by }, &[1]);
    (walker.to_owner, walker.most) = (true, 3);
    // Send the three packets in quick succession.
    walker.every = Duration::from_millis(100);
    let mut wrongs = suffers(&mut world, 5, walker);
    set(&mut world, 1, "role", "another");
    world.run_until(world.now() + SOON);
    wrongs.extend(wrong_values(&world, &[0, 1, 2, 3, 4]));
    assert_eq!(wrongs, [""; 0]);
}

#[test]
fn keys_forged_by_an_unmarked_stranger_are_removed() {
    let mut world = five();
    let mut stranger = liar(&[1], Lie::Keys { above: 7 }, &[2]);
    stranger.is_marked = false;
    assert_eq!(suffers(&mut world, 5, stranger), [""; 0]);
}

#[test]
fn keys_forged_by_a_marked_stranger_are_removed() {
    let mut world = five();
    assert_eq!(suffers(&mut world, 5, liar(&[1], Lie::Keys { above: 7 }, &[2])), [""; 0]);
}

#[test]
fn forged_farewell_removes_no_member() {
    for is_marked in [true, false] {
        let mut world = five();
        let mut stranger = liar_about_all(Lie::Farewell {});
        (stranger.is_marked, stranger.most, stranger.every) = (is_marked, u64::MAX, Duration::from_millis(500));
        assert_eq!(suffers(&mut world, 5, stranger), [""; 0], "marked: {is_marked}");
    }
}

#[test]
fn inbound_caller_cannot_impersonate_a_member() {
    for is_marked in [true, false] {
        for lie in [
            Lie::Raise { heartbeat: BEYOND, version: 0 },
            Lie::Raise { heartbeat: 1, version: BEYOND },
            Lie::Keys { above: BEYOND },
            Lie::Farewell {},
        ] {
            let mut world = five();
            let what = format!("{lie:?}, marked: {is_marked}");
            let mut stranger = liar(&[1], lie, &[0, 2, 3, 4]);
            // Add a false heartbeat, so that each lie comes with a digest in the victim's name.
            stranger.lies.push(Lie::Beat {});
            (stranger.as_owner, stranger.is_marked, stranger.most) = (true, is_marked, 8);
            assert_eq!(suffers(&mut world, 5, stranger), [""; 0], "{what}");
        }
    }
}

#[test]
fn one_packet_of_forged_generations_replaces_no_member() {
    for at in [ForgedAddress::Owner, ForgedAddress::Nobody, ForgedAddress::Stranger] {
        let mut world = five();
        let lie = Lie::Run { generation: ForgedGeneration::Higher, at };
        assert_eq!(suffers(&mut world, 5, liar_about_all(lie)), [""; 0], "{at:?}");
    }
}

/// Creates a stranger that tells `lie` five times, each time about a random node and to a random node.
fn liar_about_all(lie: Lie) -> Stranger {
    let mut stranger = liar(&[0, 1, 2, 3, 4], lie, &[0, 1, 2, 3, 4]);
    (stranger.most, stranger.every) = (5, Duration::from_millis(100));
    stranger
}

#[test]
fn repeated_forged_generations_replace_no_member() {
    for at in [ForgedAddress::Owner, ForgedAddress::Nobody, ForgedAddress::Stranger] {
        let mut world = five();
        let mut stranger = liar_about_all(Lie::Run { generation: ForgedGeneration::Newer, at });
        // On average, this lies about each of the five nodes every eight seconds.
        (stranger.most, stranger.every) = (u64::MAX, Duration::from_millis(1_600));
        assert_eq!(suffers(&mut world, 5, stranger), [""; 0], "{at:?}");
    }
}

#[test]
fn forged_run_with_relayed_heartbeats_replaces_no_member() {
    for at in [ForgedAddress::Owner, ForgedAddress::Nobody] {
        let mut world = five();
        let mut stranger = liar(&[1], Lie::Run { generation: ForgedGeneration::Higher, at }, &[0, 2, 3, 4]);
        (stranger.most, stranger.every) = (u64::MAX, Duration::from_millis(500));
        assert_eq!(suffers(&mut world, 5, stranger), [""; 0], "{at:?}");
    }
}

/// Five nodes with certificates, whose connections are all over TLS.
fn five_with_certificates() -> World {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..5 {
        let tls_name = format!("n{index}.example");
        let name = format!("node{index}");
        let generation = wall_clock(&world);
        let mut config = Config::new(NodeId::with_tls_name(name, generation, address(index), Some(tls_name.clone())));
        config.dialect = Some(Dialect::Aiocluster);
        config.seeds = vec![address(0), address(1)];
        let index = world.add(config).expect("a valid config");
        world.set_identity(index, certificate(&tls_name));
        set(&mut world, index, "role", &format!("role of {index}"));
    }
    world.run_until(secs(20));
    assert!(agree(&world, &[0, 1, 2, 3, 4]));
    world.take_events();
    world
}

#[test]
fn other_certificate_cannot_claim_a_bound_name() {
    let mut world = five_with_certificates();
    let own = Some("evil.example".to_string());
    let lie = Lie::Run { generation: ForgedGeneration::Higher, at: ForgedAddress::Stranger };
    let mut stranger = liar(&[1], lie, &[0, 1, 2, 3, 4]);
    stranger.id = NodeId::with_tls_name("evil", 1, address(STRANGER), own);
    (stranger.as_owner, stranger.most, stranger.every) = (true, u64::MAX, Duration::from_millis(500));
    let index = world.len();
    let wrongs = {
        let stranger = world.add_stranger(stranger);
        assert_eq!(stranger, index);
        world.set_identity(stranger, certificate("evil.example"));
        world.run_until(secs(60));
        assert!(world.lies_told(stranger) > 0);
        let name = |index: usize| live(&world, index).into_iter().find(|id| id.name() == "node1");
        let held: Vec<_> = (0..5).map(|index| name(index).and_then(|id| id.tls_name().map(String::from))).collect();
        held
    };
    assert_eq!(wrongs, vec![Some("n1.example".to_string()); 5], "the TLS name of the live node1 at each node");
    assert_eq!(obituaries(&mut world), []);
}

/// Creates an honest, live peer of another implementation, which is unmarked like aiocluster.
fn unmarked(name: &str, index: usize, holding: Holding) -> Stranger {
    let mut peer = Stranger::new(NodeId::new(name, 1, address(index)), (0..3).map(address).collect());
    (peer.is_marked, peer.holding) = (false, holding);
    peer.every = Duration::from_millis(500);
    peer
}

#[test]
fn second_hand_report_cannot_mark_a_python_peer_as_tidings() {
    let mut world = cluster(1, 3, |_| ());
    set(&mut world, 0, "role", "owner");
    let python = world.add_stranger(unmarked("python", 800, Holding::Taken));
    world.run_until(secs(30));
    let owner = id_of(&world, 0);
    let bound = |world: &World| world.heard(python, &owner).and_then(|entry| entry.released_version);
    assert!(bound(&world).is_some(), "the owner paces its news for the aiocluster peer");

    let mut stranger = liar(&[], Lie::Revision { revision: 1 }, &[0, 1, 2]);
    (stranger.about, stranger.most) = (vec!["python".into()], 3);
    let stranger = world.add_stranger(stranger);
    world.run_until(secs(60));
    assert!(world.lies_told(stranger) > 0);
    world.retire(stranger);
    world.run_until(secs(120));
    assert!(bound(&world).is_some(), "the owner must keep pacing its news for the aiocluster peer");
}

#[test]
fn stuck_python_peer_does_not_block_other_peers() {
    let mut world = cluster(1, 3, |_| ());
    for key in 0..900 {
        set(&mut world, 0, &format!("key{key}"), "value");
    }
    world.add_stranger(unmarked("stuck", 801, Holding::Nothing));
    let python = world.add_stranger(unmarked("python", 800, Holding::Taken));
    let owner = id_of(&world, 0);
    world.run_until(secs(300));
    assert_eq!(world.keys_taken(python, &owner), 900, "the peer must get all keys");
}

#[test]
fn forged_nodes_are_forgotten_soon_after_their_last_mention() {
    let mut world = five();
    let mut stranger = liar(&[], Lie::Invent { nodes: 40, beat: false }, &[0, 1, 2, 3, 4]);
    stranger.most = u64::MAX;
    let stranger = world.add_stranger(stranger);
    world.run_until(secs(40));
    assert!(world.lies_told(stranger) > 0);
    world.retire(stranger);
    world.run_until(secs(40) + Duration::from_secs(120));
    let known: Vec<usize> = (0..5).map(|index| known(&world, index)).collect();
    // The stranger itself was live, so it stays known as dead for its grace period.
    assert!(known.iter().all(|known| *known <= 6), "{known:?}");
}

#[test]
fn dead_node_revived_by_forged_heartbeats_soon_dies_again() {
    let mut world = five();
    let dead = id_of(&world, 4);
    world.crash(4);
    world.run_until(secs(40));
    let mut stranger = liar(&[4], Lie::Beat {}, &[0, 1, 2, 3]);
    (stranger.most, stranger.every) = (u64::MAX, Duration::from_millis(500));
    let stranger = world.add_stranger(stranger);
    world.run_until(secs(100));
    assert!(world.lies_told(stranger) > 0);
    world.retire(stranger);
    world.run_until(world.now() + SOON);
    assert_eq!((0..4).filter(|index| live(&world, *index).contains(&dead)).count(), 0);
}
