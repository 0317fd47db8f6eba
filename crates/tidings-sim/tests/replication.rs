//! Replication of key-values at various rates and sizes, on realistic hosts with a key. The tests print their
//! measurements.
#![allow(clippy::print_stdout, reason = "docs/benchmarks.md quotes these figures")]

mod arrival;
mod exhaustive;
mod limits;
mod long_packets;
mod offers;
mod transfers;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::common::*;
use tidings_core::{EventKind, Instant, Lifetime, NodeId};
use tidings_sim::{Checks, LinkConfig, Setup, World};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(10);

fn empty(seed: u64, links: LinkConfig) -> World {
    let mut world = World::new(seed, links);
    world.use_realistic_hosts(true);
    world
}

/// Adds a node with `keys` values of `bytes` each.
fn add(world: &mut World, keys: usize, bytes: usize) -> usize {
    add_offering(world, keys, bytes, None)
}

/// Like [`add`], with this `replication_interval` unless it is `None`.
fn add_offering(world: &mut World, keys: usize, bytes: usize, interval: Option<Duration>) -> usize {
    let index = world.len();
    let mut config = config(index, wall_clock(world));
    config.replication_interval = interval.unwrap_or(config.replication_interval);
    config.dialect = None;
    config.seeds = vec![tidings_sim::address(0)];
    world.add(config).expect("a valid config");
    (0..keys).for_each(|key| set(world, index, &format!("key{key}"), &"v".repeat(bytes)));
    index
}

/// Creates a cluster whose nodes have ten keys of 16 bytes each, and runs it until it is quiet.
fn settled(seed: u64, nodes: usize, links: LinkConfig) -> World {
    settled_offering(seed, nodes, links, None)
}

fn settled_offering(seed: u64, nodes: usize, links: LinkConfig, interval: Option<Duration>) -> World {
    let mut perfect = links;
    perfect.loss = 0.0;
    perfect.bandwidth = 0;
    let mut world = empty(seed, perfect);
    for _ in 0..nodes {
        add_offering(&mut world, 10, 16, interval);
    }
    for second in 1..=25 {
        world.run_until(secs(second));
        world.take_events();
    }
    assert!(has_all(&world));
    world.network().configure(links);
    world
}

fn lan() -> LinkConfig {
    with_latency("50us..200us")
}

/// Whether every running node holds the latest version of every other.
fn has_all(world: &World) -> bool {
    let nodes = || world.running().filter_map(|index| world.node(index));
    nodes().all(|owner| {
        nodes().all(|node| node.node_state(owner.id()).map(|it| it.max_version()) == Some(owner.version()))
    })
}

fn wire_bytes(world: &World) -> u64 {
    (0..world.len()).map(|index| world.wire_bytes(index)).sum()
}

fn assert_nobody_suspected(world: &mut World) {
    let mut events = world.take_events().into_iter();
    let suspected = events.find(|(_, event)| matches!(event.kind, EventKind::NodeSuspected { .. }));
    assert!(suspected.is_none(), "{suspected:?}");
}

/// Lets time pass in short steps until `is_done`, for at most a minute, and returns how long that took.
fn time_of(world: &mut World, is_done: impl Fn(&World) -> bool) -> Duration {
    let began = world.now();
    while !is_done(world) {
        assert!(world.now() < began + 60 * SECOND, "not within a minute");
        world.run_until(world.now() + STEP);
    }
    world.now().saturating_duration_since(began)
}

/// A workload in which random nodes rewrite `keys` of their keys at once, `per_s` times a second.
#[derive(Clone, Copy, Debug)]
struct Load {
    nodes: usize,
    per_s: f64,
    keys: usize,
    value_bytes: usize,
    loss: f64,
    seconds: u32,
    /// Whether a member is replaced under a new name every five seconds.
    has_churn: bool,
    /// The `replication_interval`, if it is not the default.
    interval: Option<Duration>,
}

const LOAD: Load = Load {
    nodes: 100,
    per_s: 100.0,
    keys: 1,
    value_bytes: 13,
    loss: 0.0,
    seconds: 10,
    has_churn: false,
    interval: None,
};

/// The same for users who pay for fresher values.
const FRESH: Load = Load { interval: Some(Duration::from_millis(200)), ..LOAD };

/// Runs the load. Returns the 99th percentile of the writes' delay in seconds, and the wire bytes per node and second.
fn measure(load: Load) -> (f64, f64) {
    let mut world = settled_offering(1, load.nodes, with_loss(load.loss), load.interval);
    let mut writes = Writes::default();
    let (mut owed, mut random) = (0.999, 1_u64);
    let (warm_up, steps) = (300, 300 + load.seconds * 100);
    let mut bytes = 0;
    // The last nodes are replaced. They write nothing, and their delays are not counted.
    let staying = if load.has_churn { load.nodes - 1 - steps as usize / 500 } else { load.nodes };
    for step in 0..steps + 400 {
        if step == warm_up || step == steps {
            bytes = wire_bytes(&world) - bytes;
        }
        if load.has_churn && step % 500 == 0 && step < steps {
            world.crash(staying + step as usize / 500);
            add_offering(&mut world, 10, 16, load.interval);
        }
        owed += load.per_s / 100.0;
        while owed >= 1.0 {
            owed -= 1.0;
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let writer = usize::try_from(random >> 33).expect("31 bits") % staying;
            let value = format!("{:x<1$}", random >> 33, load.value_bytes);
            (0..load.keys).rev().for_each(|key| set(&mut world, writer, &format!("key{key}"), &value));
            if (warm_up..steps).contains(&step) {
                writes.note(&world, writer);
            }
        }
        world.run_until(world.now() + STEP);
        writes.follow(&mut world, staying);
    }
    let (delay, bytes) = (writes.within(0.99, staying), bytes as f64 / f64::from(load.seconds) / load.nodes as f64);
    println!("{load:?}: median {:.2} s, 99 % {delay:.2} s, {bytes:.0} bytes/s", writes.within(0.5, staying));
    (delay, bytes)
}

/// The tracked writes of `key0`, and the delay of each to each reader.
#[derive(Default)]
struct Writes {
    written: BTreeMap<(NodeId, u64), Instant>,
    delays: Vec<Duration>,
}

impl Writes {
    fn note(&mut self, world: &World, writer: usize) {
        let node = world.node(writer).expect("a running node");
        self.written.insert((node.id().clone(), node.version()), world.now());
    }

    /// Records the delays from the events of the first `readers` nodes. A write also counts as arrived if a later one
    /// has.
    fn follow(&mut self, world: &mut World, readers: usize) {
        for (reader, event) in world.take_events() {
            let EventKind::KeyChanged { node, key, old: Some(old), new } = event.kind else { continue };
            if reader < readers && &*key == "key0" && world.node(reader).is_some_and(|it| *it.id() != node) {
                let arrived = self.written.range((node.clone(), old.version + 1)..=(node, new.version));
                self.delays.extend(arrived.map(|(_, at)| world.now().saturating_duration_since(*at)));
            }
        }
    }

    /// Returns the seconds within which this share of the writes reached the readers, or infinity if fewer arrived.
    fn within(&mut self, share: f64, readers: usize) -> f64 {
        self.delays.sort_unstable();
        let due = (self.written.len() * (readers - 1)) as f64;
        let mut delays = self.delays.iter().enumerate();
        delays.find(|(count, _)| (count + 1) as f64 >= due * share).map_or(f64::INFINITY, |(_, it)| it.as_secs_f64())
    }
}

#[test]
fn write_a_second_reaches_99_percent_within_200_ms() {
    let (delay, bytes) = measure(Load { per_s: 1.0, seconds: 20, ..LOAD });
    assert!(delay <= 0.2 && bytes <= 700.0);
}

#[test]
fn single_write_reaches_99_percent_within_600_ms() {
    assert!(measure(Load { per_s: 0.1, seconds: 100, ..LOAD }).0 <= 0.6);
}

#[test]
fn many_writers_are_cheap_by_default() {
    for (nodes, most_bytes) in [(10, 2_000.0), (40, 2_800.0), (100, 4_600.0)] {
        let (delay, bytes) = measure(Load { nodes, per_s: nodes as f64, ..LOAD });
        assert!(delay <= 2.0 && bytes <= most_bytes, "{nodes} nodes");
    }
}

#[test]
#[ignore = "takes a minute"]
fn steady_writes_reach_99_percent_within_1200_ms() {
    for (per_s, seconds, most_bytes) in [(1.0, 40, 2_000.0), (10.0, 10, 3_500.0), (100.0, 5, 6_500.0)] {
        let (delay, bytes) = measure(Load { per_s, seconds, ..FRESH });
        assert!(delay <= 1.2 && bytes <= most_bytes, "{per_s} writes a second");
    }
}

#[test]
#[ignore = "takes a minute"]
fn writes_arrive_within_1800_ms_under_ten_percent_loss() {
    for (per_s, seconds) in [(1.0, 40), (10.0, 10), (100.0, 5)] {
        assert!(measure(Load { per_s, seconds, loss: 0.1, ..LOAD }).0 <= 1.8, "{per_s} writes a second");
    }
}

#[test]
fn ten_and_forty_writers_stay_within_traffic_budgets() {
    for (nodes, most_bytes) in [(10, 2_800.0), (40, 4_400.0)] {
        let (delay, bytes) = measure(Load { nodes, per_s: nodes as f64, ..FRESH });
        assert!(delay <= 1.2 && bytes <= most_bytes, "{nodes} nodes");
    }
}

#[test]
#[ignore = "takes a minute"]
fn rapid_writes_and_multi_key_rewrites_stay_fresh() {
    let thousand = Load { per_s: 1_000.0, seconds: 5, ..FRESH };
    for load in [thousand, Load { per_s: 20.0, keys: 10, value_bytes: 50, ..FRESH }] {
        assert!(measure(load).0 <= 1.2 && measure(Load { loss: 0.1, ..load }).0 <= 1.8, "{load:?}");
    }
}

#[test]
fn writes_stay_fresh_while_a_member_is_replaced_every_five_seconds() {
    assert!(measure(Load { nodes: 40, per_s: 40.0, seconds: 15, has_churn: true, ..FRESH }).0 <= 1.2);
}

#[test]
#[ignore = "takes minutes"]
fn thousand_writers_meet_traffic_and_latency_budgets() {
    for has_churn in [false, true] {
        let (delay, bytes) = measure(Load { nodes: 1_000, per_s: 1_000.0, seconds: 5, has_churn, ..FRESH });
        assert!(delay <= 2.0 && bytes <= 70_000.0, "churn: {has_churn}");
    }
}

#[test]
fn writes_stay_fresh_where_datagrams_are_blocked() {
    let mut world = settled(1, 30, LinkConfig::default());
    world.network().drop_datagrams(1.0, 1);
    let mut writes = Writes::default();
    for step in 0..1_200 {
        if step % 4 == 0 && step < 900 {
            set(&mut world, step / 4 % 30, "key0", &step.to_string());
            (step >= 300).then(|| writes.note(&world, step / 4 % 30));
        }
        world.run_until(world.now() + STEP);
        writes.follow(&mut world, 30);
    }
    assert!(writes.within(0.99, 30) <= 2.0, "{} s", writes.within(0.99, 30));
}

#[test]
fn eight_mb_state_syncs_quickly_with_little_overhead() {
    const BYTES: f64 = 8e6;
    let mut world = empty(1, lan());
    for _ in 0..10 {
        add(&mut world, 2_000, 393);
    }
    let together = time_of(&mut world, has_all);
    world.run_until(world.now() + 10 * SECOND);
    assert_nobody_suspected(&mut world);

    let (before, joiner) = (wire_bytes(&world), add(&mut world, 0, 0));
    assert!(!world.node(joiner).expect("a running node").is_synced());
    let joined = time_of(&mut world, |world| world.node(joiner).expect("a running node").is_synced());
    assert!(has_all(&world), "the joiner reports being synced too early");
    world.run_until(world.now() + 3 * SECOND);
    let copies = (wire_bytes(&world) - before) as f64 / BYTES;
    println!("together {together:?}, a joiner {joined:?}, {copies:.2} times the bytes");
    assert!(together <= 5 * SECOND && joined <= 2 * SECOND && copies <= 1.3);
    assert_nobody_suspected(&mut world);
}

#[test]
fn joiner_receives_small_states_before_a_large_one() {
    let mut world = empty(1, LinkConfig::default());
    add(&mut world, 2_000, 500);
    for _ in 1..20 {
        add(&mut world, 2, 20);
    }
    time_of(&mut world, has_all);
    let joiner = add(&mut world, 0, 0);
    let held = |world: &World, owner: usize| {
        let id = world.node(owner).expect("a running node").id();
        world.node(joiner).expect("a running node").node_state(id).map_or(0, |state| state.max_version())
    };
    time_of(&mut world, |world| (1..20).all(|owner| held(world, owner) == 2));
    assert!(held(&world, 0) < 500, "{} of the large state's keys came first", held(&world, 0));
}

#[test]
fn slow_link_transfer_has_bounded_time_and_duplication() {
    const BYTES: usize = 60_000;
    for (nodes, bandwidth) in [(2, 32_000), (5, 64_000)] {
        let mut misses = 0;
        for seed in 0..10 {
            let mut world = settled(seed, nodes, with_bandwidth(bandwidth));
            let before = wire_bytes(&world);
            set(&mut world, 1, "large", &"x".repeat(BYTES));
            let took = time_of(&mut world, has_all).as_secs_f64();
            world.run_until(world.now() + 3 * SECOND);
            let copies = (wire_bytes(&world) - before) as f64 / ((nodes - 1) * BYTES) as f64;
            println!("{nodes} nodes, seed {seed}: {took:.2} s, {copies:.2} times the bytes");
            let allowed = 2.0 * BYTES as f64 / bandwidth as f64 + 2.0;
            let codes: Vec<_> = world.take_events().iter().map(|(_, event)| event.kind.code()).collect();
            misses += usize::from(took > allowed || copies > 2.0 || codes.contains(&"member-suspected"));
            assert!(took <= allowed + 1.5 && copies <= 2.5 && !codes.contains(&"member-dead"));
        }
        // Four readers need three hops. If two choose the same member, they need a fourth, and that member's answers
        // wait behind the values for so long that it may be suspected.
        assert!(misses <= if nodes == 2 { 0 } else { 3 }, "{nodes} nodes: {misses} of 10");
    }
}

#[test]
fn undiallable_members_large_state_arrives_while_others_write() {
    let mut world = settled(1, 6, LinkConfig::default());
    world.network().set_walled_in(5, true);
    world.run_until(world.now() + 20 * SECOND);
    (0..20).for_each(|key| set(&mut world, 5, &format!("large{key}"), &"x".repeat(5_000)));
    let (owner, began) = (world.node(5).expect("a running node").id().clone(), world.now());
    while (0..5).any(|reader| value(&world, reader, &owner, "large19").is_none()) {
        assert!(world.now() < began + 20 * SECOND);
        let now = world.now().as_nanos().to_string();
        (0..5).for_each(|writer| set(&mut world, writer, "load", &now));
        world.run_until(world.now() + SECOND / 2);
    }
}

#[test]
fn broken_transfer_resumes_from_another_member() {
    let mut world = empty(1, LinkConfig::default());
    for index in 0..3 {
        add(&mut world, if index == 0 { 2_000 } else { 0 }, 500);
    }
    time_of(&mut world, has_all);
    world.run_until(world.now() + 10 * SECOND);
    let (before, joiner) = (wire_bytes(&world), add(&mut world, 0, 0));
    let owner = world.node(0).expect("a running node").id().clone();
    let held =
        |world: &World| world.node(joiner).expect("a running node").node_state(&owner).map_or(0, |it| it.max_version());
    time_of(&mut world, |world| held(world) >= 1_000);
    world.crash(0);
    time_of(&mut world, |world| held(world) == 2_000);
    assert!(wire_bytes(&world) - before < 1_400_000, "{} bytes", wire_bytes(&world) - before);
}

#[test]
fn version_counts_as_replicated_once_three_peers_hold_it() {
    for (nodes, bytes) in [(2, 10), (3, 30_000), (30, 10), (30, 30_000)] {
        let mut world = settled(1, nodes, LinkConfig::default());
        let version =
            world.set(1, "key", &"x".repeat(bytes), Lifetime::Forever).expect("a running node").expect("a valid key");
        let took = time_of(&mut world, |world| world.node(1).expect("a running node").replicated_version() >= version);
        let owner = world.node(1).expect("a running node").id().clone();
        let others =
            (0..nodes).filter(|reader| *reader != 1 && value(&world, *reader, &owner, "key").is_some()).count();
        assert!(others >= 3.min(nodes - 1) && took <= SECOND, "{nodes} nodes, {bytes} bytes: {others} after {took:?}");
    }
}

#[test]
fn a_version_is_not_replicated_while_its_writer_is_cut_off() {
    let mut world = settled(1, 6, LinkConfig::default());
    world.network().separate(&[1, 2], 1);
    let version = world.set(1, "key", "value", Lifetime::Forever).expect("a running node").expect("a valid key");
    world.run_until(world.now() + 2 * SECOND);
    assert_eq!(world.node(1).expect("a running node").replicated_version(), version - 1);
}

#[test]
#[ignore = "takes a minute"]
fn scuttlebutt_experiment_lags_at_most_two_seconds() {
    let text = include_str!("../scenarios/scuttlebutt.toml");
    let mut setup: Setup = toml::from_str(text).expect("a scenario");
    setup.scenario.checks = Checks::Off;
    let staleness = setup.run().expect("a valid scenario").staleness;
    let most = |from, to| {
        let during = staleness.iter().filter(|sample| (from..to).contains(&sample.at_s));
        during.fold((0.0_f64, 0.0_f64), |most, sample| (most.0.max(sample.longest_s), most.1.max(sample.missing)))
    };
    let (doubled, usual, afterwards) = (most(30.0, 75.0), most(80.0, 120.0), most(123.0, 135.0));
    println!("longest lag and most missing writes: doubled {doubled:?}, usual {usual:?}");
    assert!(doubled.0 <= 2.0 && usual.0 <= 2.0 && doubled.1 > usual.1 && afterwards == (0.0, 0.0));
}
