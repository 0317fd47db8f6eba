//! What a failure says about a member or about the network, and how long a member is given before the verdict.

use std::time::Duration;

use tidings_core::internal::NodeIo;
use tidings_core::wire::tidings::{Entry, Kind, Message, Status};
use tidings_core::{EventKind, ExchangeId, Outcome};

use crate::peers::*;

const STEP: Duration = Duration::from_millis(50);
const ROUND: Duration = Duration::from_secs(1);

/// Less than a round, and more than a message that opens an exchange is taken to have been under way.
const UNDER_WAY: Duration = Duration::from_millis(700);

/// The peers, by their parts in these tests.
const WITNESS: usize = 0;
const MEMBER: usize = 1;
const BYSTANDER: usize = 2;

fn peers() -> Vec<Peer> {
    ["witness", "member", "bystander"].map(|name| Peer::new(id(name, 1), 1)).into()
}

/// The witness tells the node something about the member.
fn tell(world: &mut World, status: Status, max_version: u64) {
    let member = &world.peers[MEMBER];
    world.peers[WITNESS].says = vec![Entry { max_version, ..entry(&member.id, member.run, 0, status) }];
    world.call(WITNESS);
}

/// Between two rounds, the witness says that the member has just failed to answer.
fn accuse(world: &mut World) {
    // If a transfer asks the member in the meantime, its answer refutes the accusation. So try the next round.
    for _ in 0..10 {
        let rounds = world.node.stats().rounds;
        while world.node.stats().rounds == rounds {
            world.pass(STEP);
        }
        let dials = world.peers[MEMBER].heard.len();
        world.pass(UNDER_WAY);
        if world.peers[MEMBER].heard.len() == dials {
            break;
        }
    }
    world.events();
    tell(world, Status::Suspect { silent_ms: 0, failed_ms: 0 }, 0);
    let events = world.events();
    assert!(matches!(&events[..], [EventKind::NodeSuspected { .. }]), "{events:?}");
}

/// The member is accused and stays silent. Returns the whole seconds from its last chance to answer to the verdict.
fn seconds_to_verdict(world: &mut World) -> u64 {
    accuse(world);
    let began = world.now - UNDER_WAY;
    world.peers[MEMBER].is_silent = true;
    while !world.events().iter().any(|event| matches!(event, EventKind::NodeDied { .. })) {
        assert!(world.now < began + Duration::from_secs(60), "there is no verdict");
        world.pass(STEP * 4);
    }
    world.now.saturating_duration_since(began).as_secs()
}

/// The member calls the node, and answers it again.
fn come_back(world: &mut World) {
    world.peers[MEMBER].is_silent = false;
    world.call(MEMBER);
    world.pass(ROUND * 2);
    assert!(world.node.is_live(&world.peers[MEMBER].id));
}

/// Returns whether the node takes the network for lossy: it then asks others about a suspect before the verdict.
fn asks_before_a_verdict(world: &mut World) -> bool {
    world.peers.iter_mut().for_each(|peer| peer.heard.clear());
    seconds_to_verdict(world);
    let member = world.peers[MEMBER].hash();
    world.peers.iter().flat_map(|peer| &peer.heard).any(|message| message.ask == Some(member))
}

/// Waits for the node's next round. Returns its exchanges, which nobody has answered, each with the peer dialled.
fn unanswered_round(world: &mut World) -> Vec<(ExchangeId, usize)> {
    let rounds = world.node.stats().rounds;
    while world.node.stats().rounds == rounds {
        world.now += STEP;
        world.node.handle_timeout(world.now);
    }
    let dialled = |to| world.peers.iter().position(|peer| *peer.id.gossip_advertise_addr() == to).expect("a peer");
    std::iter::from_fn(|| world.node.poll_transmit()).map(|sent| (sent.exchange, dialled(sent.to))).collect()
}

#[test]
fn false_verdicts_add_four_seconds_each_up_to_sixteen() {
    let mut world = World::new(peers());
    for expected in [4, 8, 12, 16, 16] {
        assert_eq!(seconds_to_verdict(&mut world), expected);
        come_back(&mut world);
    }
}

#[test]
fn the_extra_time_after_one_false_verdict_lasts_half_a_minute() {
    for (later, expected) in [(15, 8), (35, 4)] {
        let mut world = World::new(peers());
        seconds_to_verdict(&mut world);
        come_back(&mut world);
        world.pass(Duration::from_secs(later));
        assert_eq!(seconds_to_verdict(&mut world), expected, "{later} s later");
    }
}

/// The verdict was right: the process that it was about has ended.
#[test]
fn restart_right_after_a_verdict_earns_no_extra_time() {
    let mut world = World::new(peers());
    let usual = seconds_to_verdict(&mut world);
    world.peers[MEMBER] = Peer::new(world.peers[MEMBER].id.clone(), 2);
    come_back(&mut world);
    assert_eq!(seconds_to_verdict(&mut world), usual);
}

/// Counting from the first unanswered exchange would delay the verdict by a round.
#[test]
fn silence_is_measured_from_the_members_last_answer() {
    // The node dials its only peer in every round.
    let mut world = World::new(vec![Peer::new(id("member", 1), 1)]);
    while world.peers[0].heard.is_empty() {
        world.pass(STEP);
    }
    let answered_at = world.now;
    world.peers[0].is_silent = true;
    let evidence = loop {
        assert!(world.now < answered_at + Duration::from_secs(60), "nobody is suspected");
        world.pass(STEP);
        if let Some(EventKind::NodeSuspected { evidence, .. }) = world.events().into_iter().next() {
            break evidence;
        }
    };
    let silence = world.now.saturating_duration_since(answered_at);
    assert!(evidence.silent_for.abs_diff(silence) <= STEP, "silent for {silence:?}: {evidence:?}");
}

/// The node may have missed the refutation.
#[test]
fn peers_are_consulted_before_verdicts_only_on_lossy_networks() {
    assert!(!asks_before_a_verdict(&mut World::new(peers())));

    let mut world = World::new(peers());
    for _ in 0..10 {
        for (exchange, _) in unanswered_round(&mut world) {
            world.node.handle_closed(world.now, exchange, Outcome::Failed);
        }
        world.pass(ROUND * 2);
    }
    assert!(asks_before_a_verdict(&mut world));
}

#[test]
fn failed_exchange_with_an_active_peer_counts_as_loss() {
    // The calls come before the exchanges time out.
    let mut world = World::with(peers(), |config| config.detection.probe_timeout = ROUND);
    for _ in 0..10 {
        let exchanges = unanswered_round(&mut world);
        world.pass(UNDER_WAY);
        for (exchange, peer) in exchanges {
            world.call(peer);
            world.node.handle_closed(world.now, exchange, Outcome::Failed);
        }
        world.pass(ROUND * 2);
    }
    assert_eq!(world.node.stats().probes, 0, "a peer that has just called needs no probe");
    assert!(asks_before_a_verdict(&mut world));
}

/// None of the node's own exchanges has failed.
#[test]
fn refuted_accusations_by_others_do_not_count_as_loss() {
    let mut world = World::new(peers());
    for _ in 0..20 {
        accuse(&mut world);
        world.pass(STEP * 4);
        come_back(&mut world);
    }
    assert!(!asks_before_a_verdict(&mut world));
}

/// The member still answers, but its farewell is behind key-values that do not arrive.
#[test]
fn checking_an_overdue_farewell_does_not_count_as_loss() {
    const FAREWELL: u64 = 3;
    let mut world = World::new(peers());
    let member = &mut world.peers[MEMBER];
    member.shows = Some(Entry { max_version: FAREWELL, ..entry(&member.id, member.run, 0, LIVE) });
    for _ in 0..20 {
        tell(&mut world, Status::Left { seen_ms: 0 }, FAREWELL);
        world.pass(ROUND);
    }
    assert!(world.peers[MEMBER].heard.iter().any(|message| message.kind == Kind::Probe), "the member is probed");
    assert!(!asks_before_a_verdict(&mut world));
}

#[test]
fn indirect_probes_use_budget_without_delaying_own_probes() {
    const BUDGET: u32 = 48;
    let mut world = World::with(peers(), |config| {
        config.detection.probe_budget = BUDGET;
        // Several rounds fit into the second that the budget is for, and each dials every peer.
        config.gossip_interval = ROUND / 5;
        config.gossip_count = 11;
    });
    let (before, bystander) = (world.node.stats().probes, world.peers[BYSTANDER].id.clone());
    world.peers[MEMBER].is_silent = true;
    for _ in 0..ROUND.as_millis() / STEP.as_millis() {
        (0..BUDGET).for_each(|_| drop(world.ask(WITNESS, &bystander)));
        world.pass(STEP);
    }
    let is_probe = |message: &Message| message.kind == Kind::Probe;
    assert!(world.peers[MEMBER].heard.iter().any(is_probe), "the silent member is probed in the same second");
    // Half a second's budget may go at once.
    let (probes, budget) = (world.node.stats().probes - before, u64::from(BUDGET));
    assert!((budget / 2..=budget * 3 / 2 + 1).contains(&probes), "{probes}");
}

/// Otherwise this node would list the member for much longer than those that have its farewell.
#[test]
fn silence_after_a_lost_farewell_counts_from_the_leave() {
    // With one exchange per round, and no member to watch, the node dials only the witness.
    let mut world = World::with(in_ring_order(2), |config| (config.gossip_count, config.detect_refusals) = (1, false));
    world.peers[MEMBER].is_silent = true;
    world.pass(ROUND * 90);
    let silent_for = (90..110).find_map(|second| {
        tell(&mut world, Status::Left { seen_ms: second * 1_000 }, 3);
        world.pass(ROUND);
        world.events().into_iter().find_map(|event| match event {
            EventKind::NodeDied { evidence, .. } => Some(evidence.silent_for),
            _ => None,
        })
    });
    assert!(silent_for > Some(ROUND * 60), "{silent_for:?}");
}
