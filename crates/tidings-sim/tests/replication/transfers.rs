//! How transfers adapt to their paths, and share their packets and servers.

use std::time::Duration;

use tidings_core::Dialect;
use tidings_sim::{LinkConfig, World, address};

use super::{SECOND, add, has_all, settled, time_of};
use crate::common::*;

fn fill(world: &mut World, owner: usize, keys: usize, bytes: usize) {
    for key in 0..keys {
        set(world, owner, &format!("key{key}"), &"x".repeat(bytes));
    }
}

/// This takes over 3 s from one member at a time, and over 4 s if pieces do not grow.
#[test]
fn distant_joiner_fetches_1500_kb_in_few_round_trips() {
    for seed in 0..3 {
        let mut world = settled(seed, 3, LinkConfig::default());
        for owner in 0..3 {
            fill(&mut world, owner, 100, 5_000);
        }
        world.run_until(world.now() + 10 * SECOND);
        world.network().configure(with_latency("50ms"));
        add(&mut world, 0, 0);
        let took = time_of(&mut world, has_all);
        assert!(took <= Duration::from_millis(2_700), "seed {seed}: {took:?}");
    }
}

/// No piece is quicker than the round trip, so pieces that had shrunk would never grow again.
#[test]
fn pieces_grow_again_on_a_long_path() {
    let mut world = settled(1, 2, LinkConfig::default());
    world.network().configure(with_latency("150ms"));
    world.run_until(world.now() + 300 * SECOND);

    world.network().set_longest_packet(1, Some(1_100));
    fill(&mut world, 0, 2_000, 250);
    world.run_until(world.now() + 40 * SECOND);
    assert!(!has_all(&world));
    world.network().set_longest_packet(1, None);
    let took = time_of(&mut world, has_all);
    assert!(took <= 15 * SECOND, "{took:?}");
}

#[test]
fn transfer_on_a_slow_link_lets_other_exchanges_through() {
    for seed in 0..3 {
        let mut world = settled(seed, 2, with_bandwidth(10_000));
        fill(&mut world, 0, 200, 500);
        time_of(&mut world, has_all);
        let failed = total(&world, |stats| stats.exchanges_failed);
        assert!(failed <= 40, "seed {seed}: {failed} exchanges failed");
    }
}

/// Each hop takes a second. If all refused readers go to the same member, four readers need a fourth hop.
#[test]
fn long_value_usually_reaches_four_slow_readers_in_three_hops() {
    let mut slow_runs = 0;
    for seed in 0..40 {
        let mut world = settled(seed, 5, with_bandwidth(64_000));
        fill(&mut world, 1, 1, 60_000);
        if time_of(&mut world, has_all) > 4 * SECOND {
            slow_runs += 1;
        }
    }
    assert!(slow_runs <= 7, "{slow_runs} of 40 runs");
}

/// The reader cannot ask the owner itself for short values.
#[test]
fn relayed_pieces_shrink_to_fit_a_path_that_drops_long_packets() {
    for seed in 0..3 {
        let mut world = settled(seed, 4, LinkConfig::default());
        world.network().set_longest_packet(3, Some(1_400));
        world.network().cut(1, 3);
        world.network().cut(3, 1);
        fill(&mut world, 1, 15, 100);
        let took = time_until(&mut world, 120 * SECOND, has_all);
        assert!(took.is_some_and(|took| took <= 60 * SECOND), "seed {seed}: {took:?}");
    }
}

#[test]
fn undiallable_newcomer_fetches_a_long_table_over_a_path_that_drops_long_packets() {
    for seed in 0..3 {
        let mut world = cluster(seed, 50, |config| config.dialect = Some(Dialect::Tidings));
        let newcomer = add(&mut world, 0, 0);
        world.network().set_longest_packet(newcomer, Some(1_400));
        world.route(address(newcomer), &[]);
        let took = time_until(&mut world, 60 * SECOND, |world| live(world, newcomer).len() == world.len());
        assert!(took.is_some_and(|took| took <= 10 * SECOND), "seed {seed}: {took:?}");
    }
}

/// In aiocluster's dialect, each packet is shared among all owners. The first one's value is longer than its share.
#[test]
fn joiner_gets_some_of_every_owner_before_any_long_backlog_ends() {
    const PACKET: usize = 4_000;
    for seed in 0..5 {
        let mut world = cluster(seed, 5, |config| config.max_payload_size = PACKET);
        fill(&mut world, 0, 1, 2_000);
        for owner in 1..5 {
            fill(&mut world, owner, 500, 100);
        }
        time_of(&mut world, has_all);
        let owners = live(&world, 0);
        let mut config = config(5, 1);
        config.max_payload_size = PACKET;
        let joiner = world.add(config).expect("a valid config");
        time_of(&mut world, |world| owners.iter().all(|owner| value(world, joiner, owner, "key0").is_some()));
        let applied = world.node(joiner).expect("a running node").stats().key_values_applied;
        assert!(applied < 500, "seed {seed}: {applied} key-values came first");
    }
}
