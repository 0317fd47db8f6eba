//! Clusters that outlive their members: dead nodes are forgotten everywhere within one grace period, and costs do not
//! grow.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Config, EventKind, Instant, NodeId};
use tidings_sim::{LinkConfig, World};

const GRACE: Duration = Duration::from_secs(120);
/// The time allowed for news to spread: a few rounds.
const TRANSIT: Duration = Duration::from_secs(10);

fn with_short_grace(config: &mut Config) {
    config.failure_detector.dead_node_grace_period = GRACE;
}

/// How guests end, and whether their names are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guests {
    Crash,
    Leave,
    /// Three names take turns, each restarted 15 s after its crash.
    StableNames,
}

/// Runs three permanent nodes for 50 minutes, while a guest joins every 30 s and runs for 75 s. Returns how many nodes
/// the newest guest knows, and how many it may know.
fn after_fifty_minutes(guests: Guests) -> (usize, usize) {
    let mut world = cluster(1, 3, with_short_grace);
    let mut ends: Vec<(Instant, usize)> = Vec::new();
    let mut ended: Vec<Instant> = Vec::new();
    let (mut newest, mut retired) = (0, Vec::new());
    for number in 0..100 {
        let starts = secs(30 + 30 * number as u64);
        while let Some(position) = ends.iter().position(|(at, _)| *at <= starts) {
            let (at, index) = ends.remove(position);
            world.run_until(at);
            if guests == Guests::Leave {
                world.leave(index);
                world.run_until(at + Duration::from_secs(2));
            }
            world.crash(index);
            ended.push(world.now());
            if guests != Guests::StableNames {
                retired.push((world.now() + GRACE * 3, index));
            }
        }
        world.run_until(starts);
        retired.retain(|(at, index)| {
            let is_due = *at <= starts;
            if is_due {
                world.retire(*index);
            }
            !is_due
        });
        let generation = wall_clock(&world);
        newest = if guests == Guests::StableNames && number >= 3 {
            let index = 3 + number % 3;
            world.restart(index, generation).expect("a valid config");
            index
        } else {
            let mut config = config(world.len(), generation);
            with_short_grace(&mut config);
            world.add(config).expect("a valid config")
        };
        ends.push((starts + Duration::from_secs(75), newest));
    }
    world.run_until(world.now() + TRANSIT);
    let lately = ended.iter().filter(|at| **at + GRACE + TRANSIT > world.now()).count();
    (known(&world, newest), world.running().count() + lately)
}

#[test]
fn newcomers_table_stays_bounded_after_a_hundred_crashes() {
    let (known, allowed) = after_fifty_minutes(Guests::Crash);
    assert!(known <= allowed, "{known} known, {allowed} allowed");
}

#[test]
fn newcomers_table_stays_bounded_after_a_hundred_leaves() {
    let (known, allowed) = after_fifty_minutes(Guests::Leave);
    assert!(known <= allowed, "{known} known, {allowed} allowed");
}

#[test]
fn restarts_under_stable_names_do_not_grow_the_table() {
    let (known, allowed) = after_fifty_minutes(Guests::StableNames);
    assert!(known <= allowed, "{known} known, {allowed} allowed");
}

#[test]
fn dead_node_is_forgotten_everywhere_despite_constant_newcomers() {
    let mut world = cluster(1, 3, with_short_grace);
    set(&mut world, 2, "colour", "green");
    world.run_until(secs(20));
    let dead = world.node(2).expect("a running node").id().clone();
    world.crash(2);
    for number in 1..30 {
        world.run_until(secs(20 + 40 * number));
        let mut config = config(world.len(), wall_clock(&world));
        with_short_grace(&mut config);
        world.add(config).expect("a valid config");
    }
    world.run_until(secs(1_200));
    let knows = |index: &usize| world.node(*index).is_some_and(|node| node.node_state(&dead).is_some());
    let still: Vec<usize> = world.running().filter(knows).collect();
    let newest = world.len() - 1;
    let colour = value(&world, newest, &dead, "colour");
    assert_eq!((still.len(), colour), (0, None), "nodes that still know the dead node: {still:?}");
}

/// Returns the average bytes per node and second that are sent while `pass` advances the world.
fn rate(world: &mut World, pass: impl FnOnce(&mut World)) -> f64 {
    let (before, began) = (world.traffic().bytes, world.now());
    pass(world);
    let elapsed = world.now().saturating_duration_since(began).as_secs_f64();
    (world.traffic().bytes - before) as f64 / elapsed / world.running().count() as f64
}

/// Runs six nodes with 10 s rounds for `periods` grace periods, restarting each node once per period. Returns the bytes
/// per node and second of each period.
fn with_regular_restarts(grace: Duration, periods: u64) -> Vec<f64> {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..6 {
        let mut config = config(index, wall_clock(&world));
        config.gossip_interval = Duration::from_secs(10);
        config.failure_detector.dead_node_grace_period = grace;
        world.add(config).expect("a valid config");
    }
    let mut index = 0;
    let mut period = |world: &mut World| {
        for _ in 0..6 {
            world.run_until(world.now() + grace / 6);
            let generation = wall_clock(world);
            world.restart(index, generation).expect("a valid config");
            index = (index + 1) % 6;
        }
    };
    (0..periods).map(|_| rate(&mut world, &mut period)).collect()
}

#[test]
fn restart_cost_stays_flat_over_fourteen_days() {
    // Days of 24 minutes, which is the grace period, and a restart every 4 minutes.
    let days = with_regular_restarts(Duration::from_secs(24 * 60), 14);
    assert!(days[13] <= 1.2 * days[1], "bytes per node and second, day by day: {days:.0?}");
}

#[test]
fn crash_loop_cost_does_not_grow() {
    let mut world = cluster(1, 10, |_| ());
    let minute = |world: &mut World| {
        for _ in 0..12 {
            world.run_until(world.now() + Duration::from_secs(4));
            world.crash(9);
            world.run_until(world.now() + Duration::from_secs(1));
            let generation = wall_clock(world);
            world.restart(9, generation).expect("a valid config");
        }
    };
    let minutes: Vec<f64> = (0..10).map(|_| rate(&mut world, minute)).collect();
    assert!(minutes[9] <= 1.5 * minutes[1], "bytes per node and second, minute by minute: {minutes:.0?}");
}

#[test]
fn departed_members_do_not_block_new_joins() {
    let with_few = |config: &mut Config| config.limits.max_nodes = 50;
    let mut world = cluster(1, 10, with_few);
    for _ in 0..50 {
        let mut config = config(world.len(), wall_clock(&world));
        with_few(&mut config);
        let guest = world.add(config).expect("a valid config");
        world.run_until(world.now() + Duration::from_secs(8));
        world.leave(guest);
        world.run_until(world.now() + Duration::from_secs(3));
        world.crash(guest);
    }
    let mut config = config(world.len(), wall_clock(&world));
    with_few(&mut config);
    let newest = world.add(config).expect("a valid config");
    world.run_until(world.now() + Duration::from_secs(20));
    let name = format!("node{newest}");
    let sees = (0..10).filter(|index| live_names(&world, *index).contains(&name)).count();
    assert_eq!(sees, 10, "all ten nodes must consider the newcomer live");
}

#[test]
fn replaced_run_emits_no_further_events() {
    let mut late = 0;
    for seed in 1..=8 {
        let mut world = cluster(seed, 3, |_| ());
        for key in 0..120 {
            set(&mut world, 1, &format!("key{key}"), &"v".repeat(2_000));
        }
        set(&mut world, 1, "role", "old");
        world.run_until(secs(30));
        let old = world.node(1).expect("a running node").id().clone();
        world.crash(1);
        world.run_until(secs(31));
        let generation = wall_clock(&world);
        world.restart(1, generation).expect("a valid config");
        set(&mut world, 1, "role", "new");
        world.run_until(secs(40));
        world.take_events();

        let joiner = world.add(config(world.len(), wall_clock(&world))).expect("a valid config");
        world.run_until(secs(60));
        late += usize::from(tells_of_old_after_new(&mut world, joiner, &old));
    }
    assert_eq!(late, 0, "subscribers that saw the old run after the new one");
}

/// Returns whether `observer` emitted an event about `old` after one about another run of the same name.
fn tells_of_old_after_new(world: &mut World, observer: usize, old: &NodeId) -> bool {
    let mut has_told_new = false;
    for (index, event) in world.take_events() {
        let subject = match &event.kind {
            EventKind::NodeJoined { node } | EventKind::KeyChanged { node, .. } => node,
            _ => continue,
        };
        if index != observer || subject.name() != old.name() {
            continue;
        }
        if subject == old && has_told_new {
            return true;
        }
        has_told_new |= subject != old;
    }
    false
}
