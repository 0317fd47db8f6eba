//! Datagrams that reach the wrong node, return to their sender, or arrive minutes late must not mislead any node.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Dialect, EventKind, Stats};
use tidings_sim::internal::Detour;
use tidings_sim::{Latency, LinkConfig, World, address};

const MINUTE: Duration = Duration::from_secs(60);

/// Creates a quiet cluster with a key, on links with a latency of `one_way`.
fn settled(seed: u64, nodes: usize, one_way: Duration) -> World {
    let latency = Latency { min: one_way, max: one_way * 21 / 20, tail: 0.0 };
    let mut links = LinkConfig::default();
    links.latency = latency;
    let mut world = World::new(seed, links);
    world.use_realistic_hosts(true);
    let world = settle(world, nodes, secs(90), |_, _, _| {});
    assert!(agree(&world, &Vec::from_iter(0..nodes)));
    world
}

fn nearby(seed: u64, nodes: usize) -> World {
    settled(seed, nodes, Duration::from_millis(2))
}

fn run(world: &mut World, time: Duration) {
    world.run_until(world.now() + time);
}

/// The sum of a counter over all running nodes.
fn total(world: &World, counter: impl Fn(&Stats) -> u64) -> u64 {
    world.running().filter_map(|index| world.node(index)).map(|node| counter(node.stats())).sum()
}

/// Takes the events since the last call, except key changes.
fn news(world: &mut World) -> Vec<(usize, EventKind)> {
    let events = world.take_events().into_iter().map(|(index, event)| (index, event.kind));
    events.filter(|(_, kind)| !matches!(kind, EventKind::KeyChanged { .. })).collect()
}

/// Asserts that for ten minutes no node is suspected, no packet is rejected, few exchanges fail, and values of `bytes`
/// arrive.
fn assert_unharmed(world: &mut World, bytes: usize, story: &str) {
    let nodes: Vec<usize> = world.running().collect();
    let before = [total(world, |stats| stats.exchanges_failed), total(world, |stats| stats.rejected.total())];
    for minute in 0..10 {
        set(world, nodes[minute % nodes.len()], "key", &minute.to_string().repeat(bytes));
        run(world, MINUTE);
        assert_eq!((wrong_values(world, &nodes).is_some(), news(world)), (false, vec![]), "{story}, minute {minute}");
    }
    let failed = total(world, |stats| stats.exchanges_failed) - before[0];
    assert!(failed <= 10 * nodes.len() as u64, "{story}: {failed} exchanges failed");
    assert_eq!(total(world, |stats| stats.rejected.total()), before[1], "{story}");
}

#[test]
fn misrouted_datagrams_cause_fallback_to_connections() {
    for (seed, nodes) in [(1, 2), (2, 3), (3, 5), (4, 12)] {
        let mut world = nearby(seed, nodes);
        world.network().misdirect_datagrams(0, Some(Detour::To(1)));
        world.network().misdirect_datagrams(1, Some(Detour::To(0)));
        assert_unharmed(&mut world, 10, &format!("{nodes} nodes"));
    }
}

/// The wrong node answers with *connect*, which names no sender, and the intended node knows nothing of that exchange.
#[test]
fn wrong_nodes_long_answer_does_not_penalize_the_addressee() {
    let mut world = nearby(6, 5);
    (0..5).for_each(|index| world.network().misdirect_datagrams(index, Some(Detour::To((index + 1) % 5))));
    assert_unharmed(&mut world, 20_000, "long values");
}

#[test]
fn foreign_cluster_node_does_not_answer_for_a_member() {
    let mut world = nearby(7, 3);
    let mut other = config(3, 1);
    other.dialect = Some(Dialect::Tidings);
    other.seeds = vec![];
    other.cluster_id = "other".into();
    let other = world.add(other).expect("a valid config");
    world.network().misdirect_datagrams(1, Some(Detour::To(other)));
    run(&mut world, 5 * MINUTE);
    assert_eq!(news(&mut world).into_iter().filter(|(index, _)| *index != other).collect::<Vec<_>>(), []);
    world.power_off(1);
    let took = time_until(&mut world, MINUTE, |world| agree(world, &[0, 2]));
    assert!(took.is_some_and(|took| took <= Duration::from_secs(8)), "{took:?}");
}

#[test]
fn datagrams_are_used_again_once_they_reach_the_right_node() {
    let mut world = nearby(8, 3);
    world.network().misdirect_datagrams(1, Some(Detour::To(2)));
    run(&mut world, MINUTE / 2);
    world.network().misdirect_datagrams(1, None);
    run(&mut world, 2 * MINUTE);
    let before = total(&world, |stats| stats.connections_opened);
    run(&mut world, MINUTE);
    // The watchers renew their connections now and then.
    assert!(total(&world, |stats| stats.connections_opened) - before <= 3);
}

/// Makes the node `ended` send a last datagram that arrives after `delay`, and crashes it before it can retry on a
/// connection.
fn lose_last_words(world: &mut World, ended: usize, delay: Duration) {
    world.network().delay_datagrams(1.0, delay..=delay);
    let sent = |world: &World| world.node(ended).map(|node| node.stats().exchanges_opened);
    let before = sent(world);
    while sent(world) == before {
        world.step(world.now() + MINUTE);
    }
    run(world, Duration::from_millis(10));
    world.crash(ended);
    world.network().delay_datagrams(0.0, delay..=delay);
}

#[test]
fn the_last_datagram_of_a_killed_node_does_not_bring_it_back() {
    for (seed, seconds) in [3, 5, 8, 20, 60, 110].into_iter().enumerate() {
        let mut world = nearby(seed as u64, 4);
        lose_last_words(&mut world, 1, Duration::from_secs(seconds));
        run(&mut world, 3 * MINUTE);
        let codes: Vec<&str> = news(&mut world).iter().map(|(_, kind)| kind.code()).collect();
        let deaths = codes.iter().filter(|code| **code == "member-dead").count();
        assert_eq!((deaths, codes.len()), (3, 6), "{seconds} s late: {codes:?}");
    }
}

#[test]
fn a_late_datagram_does_not_undo_a_restart() {
    for seed in 0..4 {
        let mut world = nearby(seed, 4);
        lose_last_words(&mut world, 1, MINUTE);
        world.restart(1, 2).expect("a valid config");
        run(&mut world, MINUTE / 2);
        world.crash(1);
        run(&mut world, MINUTE / 4);
        assert!(agree(&world, &[0, 2, 3]));
        world.take_events();
        run(&mut world, 2 * MINUTE);
        assert_eq!(news(&mut world), [], "seed {seed}");
    }
}

/// A late datagram's news about other nodes is as old as the datagram.
#[test]
fn late_news_of_a_newcomer_does_not_bring_it_back() {
    for seed in 0..6 {
        let mut world = nearby(seed, 4);
        let mut config = config(4, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = vec![address(0)];
        world.add(config).expect("a valid config");
        time_until(&mut world, MINUTE, |world| live(world, 0).len() == 5).expect("the seed learns of the newcomer");
        lose_last_words(&mut world, 0, MINUTE);
        run(&mut world, MINUTE / 4);
        world.crash(4);
        run(&mut world, MINUTE / 4);
        assert!(agree(&world, &[1, 2, 3]));
        world.take_events();
        run(&mut world, 2 * MINUTE);
        assert_eq!(news(&mut world), [], "seed {seed}");
    }
}

#[test]
fn clocks_that_drift_do_not_end_the_use_of_datagrams() {
    let mut world = nearby(10, 4);
    world.skew_clock(1, 100_000);
    world.skew_clock(2, -100_000);
    run(&mut world, 5 * MINUTE);
    assert_eq!(news(&mut world), []);
    // A request that is overtaken by the next one is repeated over a connection, even without drift.
    let unanswered = total(&world, |stats| stats.datagrams_unanswered);
    assert!(unanswered * 100 <= total(&world, |stats| stats.exchanges_opened), "{unanswered}");
}

#[test]
fn long_values_arrive_cleanly_with_700_ms_round_trips() {
    for seed in 0..3 {
        assert_unharmed(&mut settled(seed, 4, Duration::from_millis(350)), 50_000, &format!("seed {seed}"));
    }
}

#[test]
fn idle_dials_rarely_fail_with_long_round_trips() {
    // A request that the next one overtakes is dropped as a replay. With a round trip of 900 ms, its repeat over a
    // connection may come too late: in one of five runs, up to 20 of some 3,000 exchanges fail.
    for (millis, seeds, most) in [(150, 150..151, 0), (350, 350..351, 0), (450, 450..455, 30)] {
        for seed in seeds {
            let mut world = settled(seed, 4, Duration::from_millis(millis));
            let before = total(&world, |stats| stats.exchanges_failed);
            run(&mut world, 10 * MINUTE);
            let failed = total(&world, |stats| stats.exchanges_failed) - before;
            assert!(failed <= most, "{failed} exchanges failed with {millis} ms and seed {seed}");
            assert_eq!(news(&mut world), [], "{millis} ms, seed {seed}");
        }
    }
}
