//! The recording of a simulated node replays in isolation, with the same result.

use std::time::Duration;

use tidings_core::{Config, Dialect, Instant, Lifetime, Node, NodeId};
use tidings_sim::record::End;
use tidings_sim::{RunOptions, World, address, replay, swarm};

use crate::common::{secs, set, settle, with_loss};

/// Four nodes on a network that loses packets.
fn cluster() -> World {
    let mut world = World::new(5, with_loss(0.2));
    for index in 0..4 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.seeds = vec![address(0)];
        config.marked_for_deletion_grace_period = Duration::from_secs(10);
        world.add(config).expect("a valid config");
    }
    world
}

fn live_through(world: &mut World) {
    for second in 1..60 {
        world
            .set(0, "second", &second.to_string(), Lifetime::For(Duration::from_secs(3)))
            .expect("a running node")
            .expect("short");
        match second {
            10 => world.crash(3),
            20 => world.delete(2, "second").map(drop).expect("a running node"),
            30 => world.restart(3, 2).expect("a valid config"),
            40 => world.pause(1),
            45 => world.resume(1),
            50 => world.leave(2),
            _ => {}
        }
        world.run_until(Instant::from_secs(second));
    }
}

fn view(node: &Node, now: Instant) -> String {
    format!("{:?}", node.snapshot(now))
}

#[test]
fn recorded_nodes_replay_identically_in_isolation() {
    let mut unrecorded = cluster();
    live_through(&mut unrecorded);
    let mut world = cluster();
    (0..4).for_each(|index| world.record(index));
    live_through(&mut world);
    assert_eq!(world.trace_hash(), unrecorded.trace_hash(), "recording must not affect the run");

    for index in 0..4 {
        let (now, real) =
            (world.local_now(index), view(world.node(index).expect("a running node"), world.local_now(index)));
        let replayed = replay(world.recording(index).expect("a recording")).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(view(&replayed.node, now), real);
        assert!(replayed.steps > 100 && replayed.unchecked == 0 && replayed.end == End::Complete, "{}", replayed.steps);
        let generation = if index == 3 { 2 } else { 1 };
        assert_eq!(replayed.node.id().generation_id(), generation, "the last run");
    }
    assert!(unrecorded.recording(0).is_none());
}

#[test]
fn recordings_of_swarm_runs_replay() {
    let mut steps = 0;
    for seed in 0..6 {
        let dialect = if seed % 2 == 0 { Dialect::Tidings } else { Dialect::Aiocluster };
        let setup = swarm::Kind::Small.setup(seed, dialect);
        let mut options = RunOptions::default();
        options.record = Some(1);
        let report = setup.run_with(options).expect("a valid scenario");
        let recording = report.recording.expect("every scenario has a second node");
        steps += replay(&recording).unwrap_or_else(|error| panic!("seed {seed}: {error}")).steps;
        if seed == 0 {
            let plain = setup.run().expect("a valid scenario");
            assert_eq!((plain.trace_hash, plain.recording), (report.trace_hash, None));
        }
    }
    assert!(steps > 2_000, "{steps}");
}

#[test]
fn late_started_recording_of_an_unanswered_node_replays() {
    let mut world = crate::common::cluster(8, 100, |config| config.dialect = None);
    world.run_until(Instant::from_secs(90));
    world.record(1);
    world.network().separate(&[1], 1);
    world.run_until(Instant::from_secs(100));
    let replayed = replay(world.recording(1).expect("a recording")).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(replayed.end, End::Complete);
}

/// Records node 1 for three seconds, while it has members in every state, and doubts about some.
fn record_amid_faults(dialect: Dialect, has_datagrams: bool) -> Vec<u8> {
    let mut world = World::new(1, with_loss(0.05));
    world.use_realistic_hosts(true);
    if !has_datagrams {
        world.set_max_datagram_bytes(0);
    }
    let mut world = settle(world, 8, secs(20), |_, _, config| config.dialect = Some(dialect));
    (0..8).for_each(|index| set(&mut world, index, "role", "web"));
    world.run_until(secs(22));

    world.leave(2);
    world.crash(3);
    world.delete(1, "role");
    world.run_until(secs(40));
    world.restart(4, 2).expect("a valid config");
    world.power_off(5);
    world.pause(6);
    world.broadcast(0, b"hello");
    world.run_until(secs(42));

    world.record(1);
    world.resume(6);
    set(&mut world, 1, "role", "db");
    world.run_until(secs(45));
    world.recording(1).expect("it is recorded").to_vec()
}

#[test]
fn recordings_that_begin_amid_faults_replay() {
    for (name, dialect, has_datagrams) in [
        ("aiocluster", Dialect::Aiocluster, false),
        ("with_connections", Dialect::Tidings, false),
        ("with_datagrams", Dialect::Tidings, true),
    ] {
        let recording = record_amid_faults(dialect, has_datagrams);
        assert!(replay(&recording).unwrap_or_else(|error| panic!("{name}: {error}")).steps > 10, "{name}");
    }
}
