//! A killed process is detected sooner than a silent host, and refused connections never get a live member declared
//! dead.

use std::time::Duration;

use crate::common::*;
use tidings_core::wire::tidings::hash_of;
use tidings_core::{Address, Config, EventKind};
use tidings_sim::internal::Refuser;
use tidings_sim::{ForgedStatus, Forgery, World, address};

const VICTIM: usize = 1;

/// A quiet cluster whose nodes have measured their links.
fn settled(seed: u64, nodes: usize, loss: f64) -> World {
    settled_with(seed, nodes, loss, |_, _, _| {})
}

fn settled_with(seed: u64, nodes: usize, loss: f64, change: impl Fn(usize, &mut World, &mut Config)) -> World {
    let mut world = World::new(seed, with_loss(loss));
    if is_tcp_only(seed) {
        world.set_max_datagram_bytes(0);
    }
    settle(world, nodes, secs(60) + Duration::from_millis(seed * 137 % 1_000), change)
}

/// One seed in four uses only connections, as with TLS.
fn is_tcp_only(seed: u64) -> bool {
    seed % 4 == 3
}

/// Runs for `seconds`, and returns each event with the elapsed seconds and the index of its node.
fn told(world: &mut World, seconds: f64) -> Vec<(f64, usize, EventKind)> {
    let (from, mut told) = (world.now(), Vec::new());
    while world.step(from + Duration::from_secs_f64(seconds)).is_some() {
        let after = world.now().saturating_duration_since(from).as_secs_f64();
        told.extend(world.take_events().into_iter().map(|(index, event)| (after, index, event.kind)));
    }
    told
}

/// Returns the times of the events with this code, in order.
fn times(told: &[(f64, usize, EventKind)], code: &str) -> Vec<f64> {
    told.iter().filter(|(.., kind)| kind.code() == code).map(|(after, ..)| *after).collect()
}

#[test]
fn killed_process_is_declared_dead_by_refusal_within_two_seconds() {
    for (nodes, seed) in [2, 3, 10, 40].into_iter().flat_map(|nodes| (0..8).map(move |seed| (nodes, seed))) {
        let mut world = settled(seed, nodes, 0.0);
        world.crash(VICTIM);
        let told = told(&mut world, 3.0);
        let (suspected, died) = (times(&told, "member-suspected"), times(&told, "member-dead"));
        let story = format!("{nodes} nodes, seed {seed}: {suspected:.1?}, {died:.1?}");
        assert_eq!((suspected.len(), died.len()), (nodes - 1, nodes - 1), "{story}");
        assert!(suspected[0] >= 0.25 && suspected[nodes - 2] <= 1.0, "{story}");
        assert!(died[0] >= 1.5 && died[died.len() / 2] <= 2.0, "{story}");
        let reasons = told.iter().filter(|(.., kind)| kind.to_string().contains("its port refuses connections"));
        assert_eq!(reasons.count(), 2 * (nodes - 1), "{told:?}");
    }
}

#[test]
fn detection_takes_the_usual_time_without_refusal_evidence() {
    for (end, is_on) in [(World::pause as fn(&mut World, usize), true), (World::power_off, true), (World::crash, false)]
    {
        let mut world = settled_with(1, 10, 0.0, |_, _, config| config.detect_refusals = is_on);
        end(&mut world, VICTIM);
        let told = told(&mut world, 7.0);
        let died = times(&told, "member-dead");
        // The victim's silence may have begun up to a round before it stopped.
        assert!(died.len() == 9 && died[0] >= 3.0, "{died:.1?}");
        assert!(!told.iter().any(|(.., kind)| kind.to_string().contains("refuses")), "{told:?}");
    }
}

#[test]
fn kill_detection_time_matches_each_preset() {
    for (preset, seconds) in [(Config::local as fn(Config) -> Config, 1.6), (Config::lan, 1.7), (Config::wan, 3.3)] {
        let mut world = settled_with(1, 5, 0.0, |_, _, config| *config = preset(config.clone()));
        world.crash(VICTIM);
        let died = times(&told(&mut world, 5.0), "member-dead");
        assert!(died.len() == 4 && died.iter().all(|after| (after - seconds).abs() < 0.25), "{seconds}: {died:.2?}");
    }
}

#[test]
fn watcher_skips_ended_members_to_watch_the_next() {
    let mut world = settled(0, 80, 0.0);
    (3..80).for_each(|index| world.crash(index));
    for victim in 0..3 {
        told(&mut world, 120.0);
        world.crash(victim);
        assert_eq!(times(&told(&mut world, 2.5), "member-dead").len(), 2, "node {victim}");
        world.restart(victim, 1).expect("a valid config");
    }
}

#[test]
fn process_back_within_a_second_is_reported_as_restarted() {
    let mut world = settled(2, 40, 0.0);
    for index in 0..40 {
        world.crash(index);
        let mut news = told(&mut world, [0.05, 0.3, 0.6, 1.0][index % 4]);
        world.restart(index, 2).expect("a valid config");
        news.extend(told(&mut world, 8.0));
        assert_eq!((times(&news, "member-restarted").len(), times(&news, "member-dead")), (39, vec![]), "node {index}");
    }
}

#[test]
fn refusing_member_gets_one_and_a_half_rounds_to_call() {
    for seed in 0..8 {
        let slow = |index, _: &mut World, config: &mut Config| config.gossip_interval *= 1 + u32::from(index == VICTIM);
        let mut world = settled_with(seed, 6, 0.0, slow);
        world.crash(VICTIM);
        let died = times(&told(&mut world, 6.0), "member-dead");
        assert!(died.len() == 5 && died[0] >= 2.5, "seed {seed}: {died:.1?}");
    }
}

#[test]
fn watch_connection_is_reopened_after_a_reset() {
    let mut world = settled(0, 5, 0.0);
    world.break_connections(VICTIM);
    for _ in 0..10 {
        assert_eq!((told(&mut world, 111.0), world.connections()), (vec![], 5));
    }
    world.crash(VICTIM);
    assert_eq!(times(&told(&mut world, 2.0), "member-dead").len(), 4);
}

#[test]
fn one_false_refusal_report_cannot_kill_a_member() {
    const LIAR: usize = 2;
    // The protobuf header of field 111 with a length of eight bytes, followed by the victim's hash.
    let refusing = [&[0xfa, 0x06, 8][..], &hash_of(&config(0, 1).cluster_id, &id(VICTIM, 1)).0.to_le_bytes()].concat();
    for (seed, nodes) in [(0, 3), (1, 10), (3, 10), (2, 150)] {
        let mut world = settled(seed, nodes, 0.0);
        world.add_to_packets(LIAR, refusing.clone());
        let mut news = Vec::new();
        for _ in 0..10 {
            world.forge(LIAR, VICTIM, &Forgery::Entry { status: ForgedStatus::Dead, incarnation: 0, version: 0 });
            news.extend(told(&mut world, 3.0));
        }
        assert!(news.iter().any(|(.., kind)| kind.to_string().contains("refuses")), "nobody has heard the lie");
        assert_eq!(times(&news, "member-dead"), [0.0; 0], "{nodes} nodes");
    }
}

#[test]
fn host_vanishing_after_a_period_of_refusals_is_detected() {
    for (seed, open_for) in (0..8).zip([0.0, 3.0, 15.0, 60.0].into_iter().cycle()) {
        let mut world = settled(seed, 30, 0.0);
        world.set_refuser(VICTIM, Some(Refuser::Firewall((0..30).collect())));
        world.break_connections(VICTIM);
        told(&mut world, 120.0);
        world.set_refuser(VICTIM, None);
        told(&mut world, open_for);
        world.power_off(VICTIM);
        assert_eq!(times(&told(&mut world, 12.0), "member-dead").len(), 29, "seed {seed}");
    }
}

/// The member's new id has another position in the order of hashes, so its regular dials go to another watcher.
#[test]
fn moved_member_notifies_its_former_watcher_immediately() {
    let hash = |index| hash_of(&config(0, 1).cluster_id, &id(index, 1)).0;
    let others = (0..40).filter(|index| *index != VICTIM);
    let watcher = others.min_by_key(|index| hash(*index).wrapping_sub(hash(VICTIM))).expect("there are others");
    for seed in 0..3 {
        let mut world = settled(seed, 40, 0.0);
        // Pause all others, so that the watcher can learn of the move only from the member itself.
        (0..40).filter(|index| ![VICTIM, watcher].contains(index)).for_each(|index| world.pause(index));
        world.set_advertise_addr(VICTIM, Address::new(address(VICTIM).host(), 7_001));
        let accepted = |world: &World| world.node(watcher).map(|node| node.stats().exchanges_accepted);
        let before = accepted(&world);
        told(&mut world, 0.1);
        assert!(accepted(&world) > before, "seed {seed}");
    }
}

/// `REFUSALS=300,20,600` runs this test with 300 nodes and 20 seeds, for 600 s.
#[test]
fn live_member_refusing_connections_is_suspected_at_most_once() {
    let sizes = std::env::var("REFUSALS").unwrap_or_else(|_| "10,4,240".to_owned());
    let sizes: Vec<u32> = sizes.split(',').map(|size| size.parse().expect("REFUSALS holds numbers")).collect();
    let [nodes, seeds, seconds] = sizes[..] else { panic!("REFUSALS is nodes,seeds,seconds") };
    let runs = (0..seeds.into()).flat_map(|seed| [0.0, 0.1, 0.3].map(|loss| (seed, loss)));
    let mut wrong = Vec::new();
    for (seed, loss) in runs {
        let run = |reuses, most_suspicions| {
            refuse_in_turn(seed, nodes as usize, loss, seconds.into(), reuses, most_suspicions)
        };
        if is_tcp_only(seed) && loss > 0.0 {
            // On kept connections, the member is suspected more often; see "Known failures" in docs/limits.md.
            wrong.extend(run(false, 1).into_iter().chain(run(true, 6)));
        } else {
            wrong.extend(run(true, 1));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Only datagrams show that the member is alive, so a busy node must not leave them out of its own case.
#[test]
fn stalling_nodes_accuse_no_member_behind_a_refusing_proxy() {
    const NODES: usize = 8;
    for seed in (0..40).step_by(2) {
        let mut world = settled_with(seed, NODES, 0.0, |_, world, _| world.use_realistic_hosts(true));
        // In turn, each node runs for 0.3 s, and stalls for 1.4 s.
        for tick in 0..500 {
            if tick == 100 {
                world.set_refuser(VICTIM, Some(Refuser::Proxy));
                world.break_connections(VICTIM);
            }
            for index in 0..NODES {
                match (tick + 2 * index) % 17 {
                    0 => world.pause(index),
                    14 => world.resume(index),
                    _ => {}
                }
            }
            let news = told(&mut world, 0.1);
            assert!(times(&news, "member-suspected").is_empty(), "seed {seed}: {news:?}");
        }
    }
}

/// Breaks and blocks the connections of one member after another, each in a different way. Returns the problems found.
fn refuse_in_turn(
    seed: u64,
    nodes: usize,
    loss: f64,
    seconds: f64,
    reuses: bool,
    most_suspicions: usize,
) -> Vec<String> {
    let firewall =
        |rejects: fn(usize) -> bool| Some(Refuser::Firewall((0..nodes).filter(|host| rejects(*host)).collect()));
    let ways = [
        ("a full backlog", Some(Refuser::FullBacklog)),
        ("a proxy", Some(Refuser::Proxy)),
        ("a firewall for all", firewall(|_| true)),
        ("a firewall for some", firewall(|host| host % 2 == 0)),
        ("a firewall for all but two", firewall(|host| host > 1)),
        ("a NAT without hairpinning", firewall(|host| (5..10).contains(&host))),
        ("a port that moved", None),
    ];
    let each = seconds / ways.len() as f64;
    let mut world = settled_with(seed, nodes, loss, |_, _, config| config.reuse_connections = reuses);
    let mut wrong = Vec::new();
    for (victim, (way, refuser)) in (1..).zip(ways) {
        if refuser.is_none() {
            world.set_advertise_addr(victim, Address::new(address(victim).host(), 7_001));
        }
        world.set_refuser(victim, refuser);
        world.break_connections(victim);
        let news = told(&mut world, each);
        world.set_refuser(victim, None);
        let (mut suspected, died) = (times(&news, "member-suspected"), times(&news, "member-dead"));
        // Merge suspicions within 2 s: an accusation needs that long to spread, and may cross its refutation.
        suspected.dedup_by(|later, first| *later < *first + 2.0);
        if suspected.len() > most_suspicions || !died.is_empty() {
            wrong.push(format!("seed {seed}, loss {loss}, {way}: suspect at {suspected:.1?}, dead at {died:.1?}"));
        }
    }
    wrong
}
