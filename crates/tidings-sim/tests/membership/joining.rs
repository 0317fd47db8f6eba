//! Joining while some of the seeds do not answer.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Address, Dialect};
use tidings_sim::{LinkConfig, World, address};

/// The way in which a seed fails to answer.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Dead {
    /// The process does not run, and its host refuses connections.
    Refuses,
    /// The host is gone, and connections hang.
    Hangs,
    /// The process is paused: its host accepts connections, but the node does not answer.
    Stopped,
    /// A node of another cluster has taken over the address.
    Other,
}

const DEAD: [Dead; 4] = [Dead::Refuses, Dead::Hangs, Dead::Stopped, Dead::Other];

/// Returns how long a new node takes to find the only working one of its `seeds` seeds.
fn join(dialect: Dialect, seed: u64, seeds: usize, dead: Dead) -> Duration {
    let mut world = World::new(seed, LinkConfig::default());
    for index in 0..seeds {
        let mut config = config(index, 1);
        config.dialect = Some(dialect);
        config.seeds.clear();
        if dead == Dead::Other && index > 0 {
            config.cluster_id = "another".to_string();
        }
        world.add(config).expect("a valid config");
    }
    for index in 1..seeds {
        match dead {
            Dead::Refuses => world.crash(index),
            Dead::Hangs => world.power_off(index),
            Dead::Stopped => world.pause(index),
            Dead::Other => {}
        }
    }
    world.run_until(secs(5));
    let mut newcomer = config(seeds, 1);
    newcomer.dialect = Some(dialect);
    newcomer.seeds = (0..seeds).map(address).collect();
    let newcomer = world.add(newcomer).expect("a valid config");
    time_until(&mut world, Duration::from_secs(60), |world| known(world, newcomer) == 2).expect("the node joins")
}

#[test]
fn a_node_joins_in_about_a_second_if_any_seed_answers() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        for (seeds, dead) in DEAD.into_iter().flat_map(|dead| [(2, dead), (5, dead), (10, dead)]) {
            let mut took: Vec<Duration> = (1..=20).map(|seed| join(dialect, seed, seeds, dead)).collect();
            took.sort();
            let (median, longest) = (took[took.len() / 2], took[took.len() - 1]);
            let is_quick = median <= Duration::from_millis(1_100) && longest <= Duration::from_millis(1_900);
            assert!(is_quick, "{dialect:?}, one seed of {seeds}, the others {dead:?}: {median:?}, at most {longest:?}");
        }
    }
}

#[test]
fn isolated_node_rejoins_soon_after_the_last_seed_returns() {
    let mut world = World::new(3, LinkConfig::default());
    let seeds: Vec<Address> = (0..6).map(address).collect();
    for index in 0..7 {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = seeds.clone();
        world.add(config).expect("a valid config");
    }
    world.run_until(secs(20));
    (0..6).for_each(|index| world.power_off(index));
    world.run_until(secs(60));
    world.restart(4, 2).expect("a valid config");
    let took = time_until(&mut world, Duration::from_secs(60), |world| agree(world, &[4, 6]));
    assert!(took.is_some_and(|took| took <= Duration::from_secs(3)), "{took:?}");
}

/// Starts many nodes at once, and returns the peak connections per second at the only running seed.
fn busiest_second(dead_seeds: usize) -> u64 {
    const NODES: usize = 300;
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..NODES {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = [vec![address(0)], (NODES..NODES + dead_seeds).map(address).collect()].concat();
        world.add(config).expect("a valid config");
    }
    let (mut before, mut busiest) = (0, 0);
    for second in 1..=10 {
        world.run_until(secs(second));
        let stats = world.node(0).expect("a running node").stats();
        let all = stats.exchanges_accepted + stats.exchanges_refused;
        busiest = busiest.max(all - before);
        before = all;
    }
    assert!((0..NODES).all(|index| live(&world, index).len() == NODES), "{dead_seeds} dead seeds");
    busiest
}

#[test]
fn dead_seeds_cause_no_dial_storm_on_the_survivor() {
    let (with_none, with_four) = (busiest_second(0), busiest_second(4));
    assert!(with_four * 4 <= with_none * 5, "{with_four} connections in a second, {with_none} without dead seeds");
}

/// The newcomers' seed is new itself, and cannot fetch the old member's long value. So it can only name that member.
#[test]
fn newcomers_sync_promptly_through_an_unsynced_seed() {
    for seed in 0..5 {
        let mut world = World::new(seed, LinkConfig::default());
        let add = |world: &mut World, seed_node: usize| {
            let mut config = config(world.len(), 1);
            config.dialect = Some(Dialect::Tidings);
            config.seeds = vec![address(seed_node)];
            world.add(config).expect("a valid config")
        };
        let old = add(&mut world, 0);
        set(&mut world, old, "long", &"x".repeat(20_000));
        let unsynced = add(&mut world, old);
        world.network().set_longest_packet(unsynced, Some(10_000));
        world.run_until(secs(25));
        let newcomers: Vec<usize> = (0..8).map(|_| add(&mut world, unsynced)).collect();
        let took = time_until(&mut world, Duration::from_secs(10), |world| {
            newcomers.iter().all(|index| world.node(*index).is_some_and(|node| node.is_synced()))
        });
        assert!(took.is_some_and(|took| took <= Duration::from_millis(700)), "seed {seed}: {took:?}");
    }
}
