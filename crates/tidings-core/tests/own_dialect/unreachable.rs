//! What does not get through: dials to a member, because of a firewall or a closed port, and long key-values.

use std::time::Duration;

use tidings_core::internal::{NodeIo, Via};
use tidings_core::wire::tidings::{Entry, Kind, Message, Named, NodeHash, ProbeOutcome, Report, Status, hash_of};
use tidings_core::{Config, ExchangeId, Lifetime, Liveness, Outcome, PeerIdentity};

use crate::peers::*;

const STEP: Duration = Duration::from_millis(50);
const ROUND: Duration = Duration::from_secs(1);

/// A node that detects refusals, with its peers in the order of hashes. So the node calls the first peer in each round,
/// and watches the last one.
fn ring(peers: u32) -> World {
    ring_with(peers, |_| ())
}

fn ring_with(peers: u32, change: impl Fn(&mut Config)) -> World {
    World::with(in_ring_order(peers), change)
}

/// The field `refusing` of a packet, with one member in it. It follows the message.
fn refusing(member: NodeHash) -> Vec<u8> {
    [&[0xfa, 0x06, 8][..], &member.0.to_le_bytes()].concat()
}

/// Opens an exchange with a packet, and returns the packet that answers it.
fn send(world: &mut World, packet: &[u8]) -> Vec<u8> {
    let exchange = world.node.accept(world.now, LOCALHOST).expect("there is room for an exchange");
    let reply = world.node.handle_packet(world.now, Via::Accepted(exchange), packet, &PeerIdentity::default());
    world.node.handle_closed(world.now, exchange, Outcome::Done);
    reply.packet.expect("an answer").to_vec()
}

/// Lets time pass, and returns how long it took until the condition held.
fn time_until(world: &mut World, pass: fn(&mut World, Duration), holds: impl Fn(&World) -> bool) -> Duration {
    let began = world.now;
    while !holds(world) {
        assert!(world.now < began + ROUND * 60, "it has not happened within a minute");
        pass(world, STEP);
    }
    world.now.saturating_duration_since(began)
}

fn clear_heard(world: &mut World) {
    world.peers.iter_mut().for_each(|peer| peer.heard.clear());
}

fn was_asked_about(peer: &Peer, member: &Peer) -> bool {
    peer.heard.iter().any(|message| message.ask == Some(member.hash()))
}

// ---- a member behind a firewall ----

const OTHER: usize = 0;
const CALLER: usize = 1;

/// The node cannot dial the member that it watches. That member has called it at this interval, last of all just now.
fn called_every(interval: Duration) -> World {
    // After `max_interval` of silence, the node would ask about the member even if it did not watch it.
    let mut world = ring_with(2, |config| config.failure_detector.max_interval = Some(ROUND * 30));
    world.peers[CALLER].is_silent = true;
    for _ in 0..60 {
        world.pass(interval);
        world.call(CALLER);
    }
    assert!(world.node.is_live(&world.peers[CALLER].id));
    clear_heard(&mut world);
    world
}

#[test]
fn slightly_slower_caller_is_overdue_after_three_rounds() {
    let probed_after = |interval| {
        // A probe with `more` only asks for a connection to keep.
        let is_probe = |message: &Message| message.kind == Kind::Probe && !message.more;
        time_until(&mut called_every(interval), World::pass, |world| world.peers[CALLER].heard.iter().any(is_probe))
    };
    let regular = probed_after(Duration::from_millis(1_400));
    assert!((ROUND * 3..=ROUND * 4).contains(&regular), "{regular:?}");
    // With more than one and a half rounds between its calls, the member does not call in every round.
    let occasional = probed_after(Duration::from_millis(1_600));
    assert!((ROUND * 6..=ROUND * 7).contains(&occasional), "{occasional:?}");
}

#[test]
fn caller_timeout_doubles_whenever_it_called_others_instead() {
    // The node misses the caller in the fourth round of its silence, and again nine rounds later.
    for (rounds_elsewhere, patience) in [(4, 8), (4 + 9, 16)] {
        let mut world = called_every(ROUND);
        let alive = entry(&world.peers[CALLER].id, world.peers[CALLER].run, 0, LIVE);
        for _ in 0..rounds_elsewhere {
            world.pass(ROUND);
            world.peers[OTHER].says = vec![alive.clone()];
            world.call(OTHER);
        }
        let waited =
            time_until(&mut world, World::pass, |world| was_asked_about(&world.peers[OTHER], &world.peers[CALLER]));
        assert!(waited.abs_diff(ROUND * patience) <= ROUND, "{waited:?} instead of {patience} rounds");
    }
}

/// A peer that hears this stops probing, and relies on the node to miss the member.
#[test]
fn node_requests_calls_only_from_members_it_cannot_dial() {
    let says_so = |world: &mut World| {
        let caller = world.peers[CALLER].hash();
        let question = Message { ask: Some(caller), ..world.peers[OTHER].message(Kind::Open) };
        send(world, &packed(question)).ends_with(&refusing(caller))
    };
    let mut world = called_every(ROUND);
    assert!(says_so(&mut world));
    world.peers[CALLER].is_silent = false;
    for _ in 0..5 {
        world.pass(ROUND);
        world.call(CALLER);
    }
    assert!(!says_so(&mut world));
}

// ---- a closed port ----

/// Like `World::pass`, but silent peers refuse connections, and the others keep one open if the node asks for that.
/// Returns the last connection that was kept.
fn pass_and_keep(world: &mut World, duration: Duration) -> Option<ExchangeId> {
    let (end, mut kept) = (world.now + duration, None);
    while world.now < end {
        world.now = end.min(world.now + STEP);
        world.node.handle_timeout(world.now);
        while let Some(transmit) = world.node.poll_transmit() {
            let peer = world.peers.iter_mut().find(|peer| *peer.id.gossip_advertise_addr() == transmit.to);
            let Some(peer) = peer.filter(|peer| !peer.is_silent) else {
                world.node.handle_closed(world.now, transmit.exchange, Outcome::Refused);
                continue;
            };
            let opening = read(&transmit.packet);
            let answer = Message { more: opening.kind == Kind::Probe && opening.more, ..peer.message(Kind::Answer) };
            peer.heard.push(opening);
            world.give(Via::Dialled(transmit.exchange), answer);
            if world.node.is_kept(transmit.exchange) {
                kept = Some(transmit.exchange);
            } else {
                world.node.handle_closed(world.now, transmit.exchange, Outcome::Done);
            }
        }
    }
    kept
}

fn pass_with_refusals(world: &mut World, duration: Duration) {
    pass_and_keep(world, duration);
}

/// If the member lives behind a firewall, it calls one of these three, which can then end the probing.
#[test]
fn refused_dial_immediately_tries_the_next_three_members() {
    let mut world = ring(20);
    world.peers[0].is_silent = true;
    time_until(&mut world, pass_with_refusals, |world| {
        world.peers.iter().any(|peer| was_asked_about(peer, &world.peers[0]))
    });
    let asked: Vec<bool> = world.peers[1..=3].iter().map(|peer| was_asked_about(peer, &world.peers[0])).collect();
    assert_eq!(asked, [true; 3]);
}

/// The last peer of `ring(6)`.
const WATCHED: usize = 5;

fn liveness_of_watched(world: &World) -> Option<Liveness> {
    world.node.snapshot(world.now).get(&world.peers[WATCHED].id).map(|member| member.liveness)
}

/// Kills the watched member. After `delay`, four peers report that it refuses them too. Returns the time from the end
/// of the kept connection to the verdict.
fn kill_watched(world: &mut World, delay: Duration) -> Duration {
    let kept = pass_and_keep(world, ROUND * 5).expect("the node keeps a connection to the member that it watches");
    world.call(WATCHED);
    world.peers[WATCHED].is_silent = true;
    world.node.handle_closed(world.now, kept, Outcome::Failed);
    pass_with_refusals(world, delay);
    let target = world.peers[WATCHED].hash();
    for helper in 0..4 {
        let report = Some(Report { target, outcome: ProbeOutcome::Failed { age_ms: 0 } });
        let opening = Message { report, ..world.peers[helper].message(Kind::Open) };
        send(world, &[packed(opening), refusing(target)].concat());
    }
    assert_eq!(liveness_of_watched(world), Some(Liveness::Suspect));
    delay + time_until(world, pass_with_refusals, |world| liveness_of_watched(world) == Some(Liveness::Dead))
}

#[test]
fn closed_connection_hastens_verdict_also_when_confirmations_are_late() {
    // The watcher's last dial comes a round after its accusation, within the suspicion time of 4 s or after it.
    for delay in [Duration::from_millis(2_950), Duration::from_secs(3)] {
        assert_eq!(kill_watched(&mut ring(6), delay), delay + ROUND);
    }
}

#[test]
fn extra_time_from_false_verdict_survives_a_closed_port() {
    let delay = Duration::from_millis(500);
    let usual = kill_watched(&mut ring(6), delay);
    assert!(usual <= ROUND * 2, "{usual:?}");

    let mut world = ring(6);
    world.peers[WATCHED].is_silent = true;
    world.pass(ROUND);
    world.peers[0].says = vec![entry(&world.peers[WATCHED].id, world.peers[WATCHED].run, 0, SUSPECT)];
    world.call(0);
    time_until(&mut world, World::pass, |world| liveness_of_watched(world) == Some(Liveness::Dead));
    world.peers[WATCHED].is_silent = false;
    world.call(WATCHED);
    assert_eq!(liveness_of_watched(&world), Some(Liveness::Live));
    // Twice the suspicion time, from its last sign of life. That may be a little before the connection ends.
    let lenient = kill_watched(&mut world, delay);
    assert!((Duration::from_secs(6)..=Duration::from_secs(8)).contains(&lenient), "{lenient:?}");
}

/// A member is declared dead on an accusation that slow relays have dated 10 s back. Then a peer says that it has this
/// `status`. Returns its liveness after that.
fn liveness_after_relayed_sign_of_life(port_refuses: bool, incarnation: u64, status: Status) -> Option<Liveness> {
    let (mut world, member) = with_verdict_from_second_hand_report(port_refuses);
    relay(&mut world, &[entry(&member.id, member.run, incarnation, status)]);
    liveness_of(&world, &member)
}

/// Returns a world whose node has just declared this member dead, on an accusation that relays have dated too early.
fn with_verdict_from_second_hand_report(port_refuses: bool) -> (World, Peer) {
    let mut world = ring(6);
    let member = Peer::new(id("killed", 1), 9);
    let accused = Status::Suspect { silent_ms: 11_000, failed_ms: 10_000 };
    world.pass(ROUND * 30);
    if port_refuses {
        world.peers[0].appendix = refusing(member.hash());
    }
    let known = entry(&member.id, member.run, 0, Status::Live { seen_ms: 20_000 });
    relay(&mut world, &[known, entry(&member.id, member.run, 0, accused)]);
    time_until(&mut world, World::pass, |world| liveness_of(world, &member) == Some(Liveness::Dead));
    (world, member)
}

fn relay(world: &mut World, entries: &[Entry]) {
    world.peers[0].says = entries.to_vec();
    time_until(world, World::pass, |world| world.peers[0].says.is_empty());
}

fn liveness_of(world: &World, member: &Peer) -> Option<Liveness> {
    world.node.snapshot(world.now).get(&member.id).map(|member| member.liveness)
}

#[test]
fn old_relayed_sign_of_life_does_not_revive_a_dead_member() {
    for port_refuses in [true, false] {
        let after = |incarnation, seen_ms| {
            liveness_after_relayed_sign_of_life(port_refuses, incarnation, Status::Live { seen_ms })
        };
        assert_eq!(after(0, 9_000), Some(Liveness::Dead));
        assert_eq!(after(0, 2_500), Some(Liveness::Dead), "this one predates the accusation's arrival too");
        assert_eq!(after(0, 500), Some(Liveness::Live), "a later one revives it");
        assert_eq!(after(1, 9_000), Some(Liveness::Live), "so does a refutation");
    }
}

#[test]
fn late_result_of_a_probe_does_not_revive_a_dead_member() {
    for (age_ms, expected) in [(4_500, Liveness::Dead), (0, Liveness::Live)] {
        let (mut world, member) = with_verdict_from_second_hand_report(true);
        world.pass(ROUND * 2);

        let report = Some(Report { target: member.hash(), outcome: ProbeOutcome::Alive { age_ms } });
        let opening = world.peers[0].message(Kind::Open);
        world.exchange(Message { report, ..opening });
        assert_eq!(liveness_of(&world, &member), Some(expected), "{age_ms} ms old");
    }
}

#[test]
fn report_that_a_dead_member_has_left_does_not_revive_it() {
    assert_eq!(liveness_after_relayed_sign_of_life(false, 1, Status::Left { seen_ms: 0 }), Some(Liveness::Dead));
}

// ---- key-values that do not arrive ----

/// The node's only peer shows from now on that it has written something, but never sends it.
fn with_owner_that_shows_more() -> World {
    let mut world = ring(1);
    let owner = &mut world.peers[0];
    owner.shows = Some(Entry { max_version: 3, ..entry(&owner.id, owner.run, 0, LIVE) });
    world
}

/// Whoever merely dials in may be anybody.
#[test]
fn only_an_owners_answer_marks_key_values_as_missing() {
    let mut world = with_owner_that_shows_more();
    let missing = |world: &World| world.node.missing_key_values(world.now).map(|(owner, _)| owner);
    world.call(0);
    assert_eq!(missing(&world), None);
    world.pass(ROUND);
    assert_eq!(missing(&world), Some(world.peers[0].id.clone()));
}

#[test]
fn short_values_are_requested_after_three_stalled_rounds() {
    let mut world = with_owner_that_shows_more();
    // The node learns of them in a round, from the owner's answer.
    time_until(&mut world, World::pass, |world| world.node.missing_key_values(world.now).is_some());
    let owner = world.peers[0].hash();
    // Unlike a regular exchange, the request does not say how many nodes its sender knows.
    let is_request = |message: &Message| message.kind == Kind::Open && message.known == 0 && message.wants == [owner];
    let waited = time_until(&mut world, World::pass, |world| {
        world.opened.iter().any(|packet| is_request(&read(packet)) && !asks_for_piece(packet))
    });
    assert_eq!(waited, ROUND * 3);
}

#[test]
fn answers_advertise_a_write_unconfirmed_for_three_seconds() {
    let mut world = ring(1);
    let own = Named::Hash(hash_of(CLUSTER, world.node.id()));
    let shown = |world: &mut World| {
        let opening = Message { known: 2, ..world.peers[0].message(Kind::Open) };
        world.exchange(opening).rumours.iter().find(|entry| entry.node == own).map(|entry| entry.max_version)
    };
    world.node.set(world.now, "key", &"v".repeat(2_000), Lifetime::Forever).expect("room for a key");
    world.pass(Duration::from_secs(3));
    assert_eq!(shown(&mut world), None);
    world.pass(Duration::from_millis(1));
    assert_eq!(shown(&mut world), Some(1));
}
