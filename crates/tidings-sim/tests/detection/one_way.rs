//! One-way reachability: members that can dial but cannot be dialled, and the reverse.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Dialect, EventKind, Outcome};
use tidings_sim::{LinkConfig, World, address};

/// How a connection to an undialable member fails.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Dials {
    /// Nothing listens at the member's advertised port.
    Refused,
    /// A firewall drops incoming packets.
    Dropped,
}

/// Creates a cluster whose last `walled` nodes cannot be dialled, and runs it for a minute so that the others find out.
fn cluster_with(seed: u64, nodes: usize, walled: usize, dials: Dials) -> World {
    let mut world = walled_cluster(seed, nodes, walled, dials);
    world.run_until(secs(60));
    world.take_events();
    world
}

/// Creates a cluster whose last `walled` nodes cannot be dialled, without running it.
fn walled_cluster(seed: u64, nodes: usize, walled: usize, dials: Dials) -> World {
    let mut world = World::new(seed, LinkConfig::default());
    for index in 0..nodes {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = vec![address(0)];
        world.add(config).expect("a valid config");
    }
    // A host without a process refuses connections, and those to a host that is gone hang.
    let mut nowhere = config(nodes, 1);
    nowhere.seeds.clear();
    let nowhere = world.add(nowhere).expect("a valid config");
    match dials {
        Dials::Refused => world.crash(nowhere),
        Dials::Dropped => world.power_off(nowhere),
    }
    for index in nodes - walled..nodes {
        world.route(address(index), &[nowhere]);
    }
    world
}

fn alarms(world: &mut World) -> Vec<String> {
    let is_alarm = |kind: &EventKind| {
        matches!(
            kind,
            EventKind::NodeSuspected { .. }
                | EventKind::NodeDied { .. }
                | EventKind::Isolated { .. }
                | EventKind::NodeJoined { .. }
        )
    };
    let news = world.take_events().into_iter().filter(|(_, event)| is_alarm(&event.kind));
    news.map(|(index, event)| format!("node {index}: {}", event.kind)).collect()
}

/// Returns whether the node `index` shows `walled` as live but out of reach because of `outcome`. In a large cluster,
/// the reason is required only after three failed dials.
fn shows_reason(world: &World, index: usize, walled: usize, outcome: Outcome) -> bool {
    let id = id(walled, 1);
    let snapshot = world.node(index).map(|node| node.snapshot(world.local_now(index)));
    snapshot.as_ref().and_then(|snapshot| snapshot.get(&id)).is_some_and(|member| {
        let failure = member.contact.failure;
        let is_shown = member.is_out_of_reach() && failure.is_some_and(|failure| failure.outcome == outcome);
        let has_tried = failure.is_some_and(|failure| failure.consecutive_failures > 2);
        member.is_live() && member.evidence.is_none() && (is_shown || (world.len() > 10 && !has_tried))
    })
}

#[test]
fn undiallable_members_stay_live_with_a_stable_failure_reason() {
    for (nodes, walled) in [(2, 1), (3, 1), (3, 2), (5, 1), (10, 2), (40, 4)] {
        for dials in [Dials::Refused, Dials::Dropped] {
            let mut world = cluster_with(1, nodes, walled, dials);
            // A larger cluster takes longer to find out which members cannot be dialled.
            world.run_until(secs(if nodes > 10 { 600 } else { 90 }));
            let tried = world.node(0).map_or(0, |node| node.stats().exchanges_failed);
            assert!(tried > 2, "{nodes} nodes, {walled} {dials:?}: {tried}");
            world.take_events();
            let outcome = if dials == Dials::Refused { Outcome::Refused } else { Outcome::TimedOut };
            for _ in 0..120 {
                world.run_until(world.now() + Duration::from_secs(1));
                for index in 0..nodes - walled {
                    let is_shown = (nodes - walled..nodes).all(|walled| shows_reason(&world, index, walled, outcome));
                    let shown = || {
                        let snapshot = world.node(index).map(|node| node.snapshot(world.local_now(index)));
                        let of = |walled| snapshot.as_ref().and_then(|snapshot| snapshot.get(&id(walled, 1)).cloned());
                        let members = (nodes - walled..nodes).filter_map(of);
                        members.map(|member| (member.liveness, member.evidence, member.contact)).collect::<Vec<_>>()
                    };
                    assert!(is_shown, "{nodes} nodes, {walled} {dials:?}: node {index} shows {:?}", shown());
                }
            }
            let alarms = alarms(&mut world);
            assert!(alarms.is_empty(), "{nodes} nodes, {walled} {dials:?}: {alarms:?}");
        }
    }
}

#[test]
fn undiallable_members_crash_is_detected_in_time() {
    let mut took = Vec::new();
    for (nodes, walled) in [(2, 1), (3, 2), (4, 3), (10, 1), (10, 3), (40, 2)] {
        for seed in 1..=5 {
            let mut world = cluster_with(seed, nodes, walled, Dials::Dropped);
            world.crash(nodes - 1);
            let others: Vec<usize> = (0..nodes - 1).collect();
            let all_see = time_until(&mut world, Duration::from_secs(60), |world| agree(world, &others));
            took.push((all_see, nodes, walled, seed));
        }
    }
    took.sort();
    assert!(took.iter().all(|(took, ..)| took.is_some_and(|took| took <= Duration::from_secs(10))), "{took:?}");
}

/// The member crashes before the others have learned how regularly it dials them.
#[test]
fn undiallable_members_early_crash_is_detected_in_time() {
    let mut took = Vec::new();
    for (nodes, dials) in [(2, Dials::Refused), (2, Dials::Dropped), (3, Dials::Dropped), (10, Dials::Dropped)] {
        for crash_after in 2..=12 {
            let mut world = walled_cluster(crash_after, nodes, 1, dials);
            world.run_until(secs(crash_after));
            world.crash(nodes - 1);
            let others: Vec<usize> = (0..nodes - 1).collect();
            let all_see = time_until(&mut world, Duration::from_secs(60), |world| agree(world, &others));
            took.push((all_see, nodes, dials, crash_after));
        }
    }
    took.sort_by_key(|(took, ..)| *took);
    // Among three nodes, about one run in 25 takes over 12 s.
    let within = |seconds| took.iter().filter(|(took, ..)| took.is_some_and(|took| took.as_secs() < seconds)).count();
    assert!(within(12) >= took.len() - 2 && within(17) == took.len(), "{took:?}");
}

/// Writes from and to an undialable member spread as fast as if it could be dialled.
#[test]
fn undiallable_member_sends_and_receives_news_promptly() {
    let mut world = cluster_with(4, 10, 1, Dials::Dropped);
    set(&mut world, 9, "role", "walled");
    set(&mut world, 0, "role", "open");
    let shows = |world: &World, index, of, role: &str| value(world, index, &id(of, 1), "role").as_deref() == Some(role);
    let took = time_until(&mut world, Duration::from_secs(9), |world| {
        (0..9).all(|index| shows(world, index, 9, "walled")) && shows(world, 9, 0, "open")
    });
    assert!(took.is_some_and(|took| took <= Duration::from_secs(2)), "{took:?}");
}

/// A firewall lets the node answer incoming connections, and drops its outgoing ones.
#[test]
fn node_that_cannot_dial_stays_live_through_inbound_exchanges() {
    for nodes in [2, 3, 10] {
        let mut world = World::new(2, LinkConfig::default());
        for index in 0..nodes {
            let mut config = config(index, 1);
            config.dialect = Some(Dialect::Tidings);
            config.seeds = (0..nodes).map(address).collect();
            world.add(config).expect("a valid config");
        }
        world.network().set_walled_in(0, true);
        world.run_until(secs(60));
        world.take_events();
        world.run_until(secs(180));
        let alarms = alarms(&mut world);
        assert!(alarms.is_empty(), "{nodes} nodes: {alarms:?}");
        let all: Vec<usize> = (0..nodes).collect();
        assert!(agree(&world, &all), "{nodes} nodes");
        set(&mut world, 0, "role", "walled in");
        world.crash(nodes - 1);
        let others: Vec<usize> = (0..nodes - 1).collect();
        let took = time_until(&mut world, Duration::from_secs(60), |world| agree(world, &others));
        assert!(took.is_some_and(|took| took <= Duration::from_secs(8)), "{nodes} nodes: {took:?}");
        assert!((0..nodes - 1).all(|index| value(&world, index, &id(0, 1), "role").is_some()), "{nodes} nodes");
    }
}

/// Otherwise, a node that has given up on all members during an outage would stay silent for rounds afterwards.
#[test]
fn a_node_that_can_dial_nobody_tries_in_every_round() {
    let mut world = cluster_with(3, 5, 0, Dials::Dropped);
    world.network().set_walled_in(0, true);
    world.run_until(secs(180));
    let opened = |world: &World| world.node(0).map_or(0, |node| node.stats().exchanges_opened);
    for second in 181..240 {
        let before = opened(&world);
        world.run_until(secs(second));
        assert!(opened(&world) > before, "in second {second}");
    }
}

const MOSTLY_HIDDEN: &str = "nodes = 12\nfor = '60s'\nhosts.reuse_connections = true
    fault = [{ kind = 'undialable', at = '25s', who = [4, 5, 6, 7, 8, 9, 10, 11] },
             { kind = 'crash', power = true, at = '45s', who = [2] }]";

/// Without `name-suspects`, the last of them needs 6 s.
#[test]
fn undiallable_members_learn_of_a_death_as_soon_as_others() {
    let slowest = mean_of(0..12, MOSTLY_HIDDEN, |report| {
        assert_eq!(report.detection_s.count, 11);
        report.detection_s.max
    });
    assert!(slowest < 5.3, "{slowest}");
}

/// Without `ask-for-reply`, their cases last longer, and the peak is 2.3 kB a second.
#[test]
fn members_that_become_undiallable_cause_few_probes() {
    let peak = mean_of(0..12, MOSTLY_HIDDEN, |report| report.peak_bytes_per_node_per_s);
    assert!(peak < 2_000.0, "{peak}");
}
