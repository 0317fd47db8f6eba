//! News along the tree: what it costs, and what a member that fails its branch can delay.

use std::time::Duration;

use tidings_core::wire::tidings::hash_of;
use tidings_core::{Config, NodeId};
use tidings_sim::{World, address};

use crate::common::*;

const NODES: usize = 48;
const SEEDS: std::ops::Range<u64> = 0..4;

/// A further `versions` field replaces the packet's own. This one confirms every parcel, and empties those that are sent.
const CONFIRMS_AND_DROPS: &[u8] = &[0x92, 0x07, 2, 0x78, 64];

/// This one confirms no parcel.
const NEVER_CONFIRMS: &[u8] = &[0x92, 0x07, 0];

fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn at_rest(seed: u64) -> World {
    let mut world = realistic_cluster_in(World::new(seed, with_latency("100us..2ms")), NODES);
    world.run_until(secs(30));
    world.take_events();
    world
}

fn id_of(world: &World, index: usize) -> NodeId {
    world.node(index).expect("a running node").id().clone()
}

/// Returns the first member of each quarter of the ring, except for the seed.
fn first_of_quarters(world: &World) -> Vec<usize> {
    let hash = |index: &usize| hash_of("default-cluster", &id_of(world, *index)).0;
    let first = |quarter| world.running().filter(|index| hash(index) >> 62 == quarter).min_by_key(hash);
    (0..4).filter_map(first).filter(|index| *index != 0).collect()
}

/// Lets one of `members` write, and returns when the last of them has the value.
fn write_delay(world: &mut World, members: &[usize], text: &str) -> Duration {
    let (writer, id) = (members[1], id_of(world, members[1]));
    set(world, writer, "role", text);
    let have_it = |world: &World| members.iter().all(|it| value(world, *it, &id, "role").as_deref() == Some(text));
    time_until(world, millis(20_000), have_it).expect("the write arrives")
}

/// Starts a member, and returns when the last of `members` lists it with its key.
fn join_delay(world: &mut World, members: &[usize]) -> Duration {
    let id = id(world.len(), 1);
    let mut config = Config::new(id.clone());
    config.seeds = vec![address(0)];
    let newcomer = world.add(config).expect("a valid config");
    set(world, newcomer, "role", "web");
    let have_it = |world: &World| members.iter().all(|it| value(world, *it, &id, "role").is_some());
    time_until(world, millis(20_000), have_it).expect("the join arrives")
}

/// Lets one of `members` leave, and returns when the last of the others knows.
fn leave_delay(world: &mut World, members: &[usize]) -> Duration {
    let (leaver, id) = (members[2], id_of(world, members[2]));
    world.leave(leaver);
    let know = |world: &World| members.iter().all(|it| *it == leaver || !live(world, *it).contains(&id));
    time_until(world, millis(20_000), know).expect("the farewell arrives")
}

/// Returns the longest delay of a write, a join and a leave, after `fault` has hit the first member of each quarter.
fn longest_delay(fault: impl Fn(&mut World, usize)) -> Duration {
    let of_seed = |seed| {
        [write_delay_after, join_delay, leave_delay].map(|delay| {
            let mut world = at_rest(seed);
            let faulty = first_of_quarters(&world);
            let others: Vec<usize> = world.running().filter(|index| !faulty.contains(index)).collect();
            faulty.into_iter().for_each(|index| fault(&mut world, index));
            delay(&mut world, &others)
        })
    };
    SEEDS.flat_map(of_seed).max().expect("there are seeds")
}

fn write_delay_after(world: &mut World, members: &[usize]) -> Duration {
    write_delay(world, members, "db")
}

#[test]
fn each_member_hears_a_sparse_write_once() {
    for seed in SEEDS {
        let mut world = at_rest(seed);
        let all: Vec<usize> = world.running().collect();
        let before = total(&world, |stats| stats.exchanges_opened);
        for second in 0..20 {
            let delay = write_delay(&mut world, &all[second..], &second.to_string());
            assert!(delay <= millis(100), "{delay:?}");
            let writer = world.node(all[second + 1]).expect("a running node");
            assert_eq!(writer.replicated_version(), writer.version(), "three members have confirmed it");
            pass(&mut world, millis(930));
        }
        // The rounds open 1.1 of them, and offers would open three.
        let each = (total(&world, |stats| stats.exchanges_opened) - before) as f64 / (20 * NODES) as f64;
        assert!(each < 2.5, "{each}");
    }
}

#[test]
fn healthy_tree_brings_any_change_within_200_ms() {
    let delay = longest_delay(|_, _| ());
    assert!(delay <= millis(200), "{delay:?}");
}

#[test]
fn branch_of_a_vanished_or_paused_member_goes_to_the_next() {
    for delay in [longest_delay(World::power_off), longest_delay(World::pause)] {
        assert!(delay <= millis(500), "{delay:?}");
    }
}

#[test]
fn branch_of_a_member_that_does_not_confirm_goes_to_the_next_at_once() {
    let delay = longest_delay(|world, index| world.add_to_packets(index, NEVER_CONFIRMS));
    assert!(delay <= millis(200), "{delay:?}");
}

#[test]
fn members_that_confirm_and_pass_nothing_on_keep_no_news_beyond_the_guarantees() {
    let delay = longest_delay(|world, index| world.add_to_packets(index, CONFIRMS_AND_DROPS));
    assert!(millis(500) < delay && delay <= millis(5_000), "{delay:?}");
}

#[test]
fn member_that_joins_beside_a_change_does_not_miss_it() {
    for seed in SEEDS {
        let mut world = at_rest(seed);
        for leaver in 1..6 {
            let id = id_of(&world, leaver);
            world.leave(leaver);
            let newcomer = world.len();
            join_delay(&mut world, &[0]);
            pass(&mut world, millis(100));
            assert!(!live(&world, newcomer).contains(&id), "seed {seed}: {newcomer} still lists {id}");
            pass(&mut world, millis(1_730));
        }
    }
}

#[test]
fn writes_that_are_too_long_for_a_parcel_are_offered_while_they_keep_coming() {
    let mut world = at_rest(0);
    let id = id_of(&world, 1);
    for write in 0..50 {
        set(&mut world, 1, "long", &format!("{write:0600}"));
        pass(&mut world, millis(20));
    }
    let behind = world.running().filter(|index| value(&world, *index, &id, "long").is_none()).count();
    assert_eq!(behind, 0);
}

#[test]
fn tree_runs_on_kept_connections() {
    let mut world = World::new(0, with_latency("100us..2ms"));
    world.use_realistic_hosts(true);
    world.set_max_datagram_bytes(0);
    let mut world = settle(world, NODES, secs(30), |_, _, _| ());
    let all: Vec<usize> = world.running().collect();
    write_delay(&mut world, &all, "first");

    let before = [total(&world, |stats| stats.exchanges_opened), total(&world, |stats| stats.connections_opened)];
    for second in 0..20 {
        pass(&mut world, millis(930));
        assert!(write_delay(&mut world, &all, &second.to_string()) <= millis(100));
    }
    let each = |count: u64, before: u64| (count - before) as f64 / (20 * NODES) as f64;
    assert!(each(total(&world, |stats| stats.exchanges_opened), before[0]) < 2.9);
    assert!(each(total(&world, |stats| stats.connections_opened), before[1]) < 0.15);
}
