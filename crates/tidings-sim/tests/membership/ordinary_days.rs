//! Pauses, restarts and deploys leave no trace. `tidings-sim ordinary` draws them at random; these tests tell single
//! stories, and print their figures.

#![allow(clippy::print_stdout, reason = "README.md has the figures")]

use std::time::Duration;

use tidings_core::EventKind;
use tidings_sim::{LinkConfig, World};

use crate::common::{
    agree, formed, id, obituaries, pass, realistic_cluster_in, secs, set, time_until, value, with_latency, with_loss,
};

const SECOND: Duration = Duration::from_secs(1);

fn quiet_cluster(seed: u64, nodes: usize, link: LinkConfig) -> World {
    let mut world = realistic_cluster_in(World::new(seed, link), nodes);
    world.run_until(secs(25));
    world.take_events();
    world
}

fn is_anybody_congested(world: &World) -> bool {
    world.running().any(|index| world.node(index).and_then(|it| it.congested_since(world.local_now(index))).is_some())
}

/// In about one seed of 60, a refutation outruns the report of its member's pause, and a node is congested until that
/// report arrives.
#[test]
fn pauses_in_turn_on_a_jittery_link_are_no_congestion() {
    for seed in 8..16 {
        let mut link = with_latency("20ms..80ms tail 0.05");
        link.loss = 0.01;
        let mut world = quiet_cluster(seed, 12, link);
        for turn in 1..=12 {
            if turn <= 9 {
                world.pause(turn);
            }
            if turn > 3 {
                world.resume(turn - 3);
            }
            assert_eq!(time_until(&mut world, SECOND * 3 / 2, is_anybody_congested), None, "seed {seed}");
        }
        assert_eq!(time_until(&mut world, SECOND * 60, is_anybody_congested), None, "seed {seed}");

        // It has been declared dead once, too.
        world.power_off(9);
        let survivors: Vec<usize> = world.running().collect();
        let found = time_until(&mut world, SECOND * 6, |world| agree(world, &survivors));
        println!("a host vanishes a minute after nine pauses: found after {:?}", found.expect("as on any other day"));
    }
}

/// Returns how long it takes until all members have the key of a process that has been killed and restarted.
fn time_to_know_restart(seed: u64, nodes: usize, down: Duration) -> Duration {
    const RESTARTED: usize = 7;
    let mut world = quiet_cluster(seed, nodes, LinkConfig::default());
    world.crash(RESTARTED);
    pass(&mut world, down);
    world.restart(RESTARTED, 2).expect("a valid config");
    set(&mut world, RESTARTED, "release", "2");

    let is_known = |world: &World| (0..nodes).all(|index| value(world, index, &id(RESTARTED, 2), "release").is_some());
    let time = time_until(&mut world, SECOND * 10, is_known).expect("the restart becomes known");
    println!("a restart after {down:?} is known to {nodes} members within {time:?}");
    time
}

#[test]
fn restart_after_a_kill_is_known_within_a_second() {
    for (seed, down_ms) in (0..).zip([0, 30, 300, 700, 1_200]) {
        assert!(time_to_know_restart(seed, 30, Duration::from_millis(down_ms)) <= SECOND);
    }
}

#[test]
#[ignore = "takes a quarter of a minute"]
fn restart_after_a_kill_is_known_to_300_members_within_two_seconds() {
    assert!(time_to_know_restart(0, 300, Duration::from_millis(30)) <= SECOND * 2);
}

#[test]
fn leave_and_immediate_restart_is_no_death() {
    for nodes in [8, 30] {
        let mut world = quiet_cluster(1, nodes, with_latency("100us..1ms"));
        for member in 1..8 {
            world.leave(member);
            let mut reports = Vec::new();
            while !reports.iter().any(|kind| matches!(kind, EventKind::LeaveFinished { .. })) {
                world.step(world.now() + SECOND * 2).expect("the leave ends");
                reports.extend(world.take_events().into_iter().map(|(_, event)| event.kind));
            }
            world.restart(member, 2).expect("a valid config");
            pass(&mut world, SECOND * 6);

            reports.extend(obituaries(&mut world).into_iter().map(|(_, kind)| kind));
            let leaves = reports.iter().filter(|kind| **kind == EventKind::NodeLeft { node: id(member, 1) });
            assert_eq!(leaves.count(), nodes - 1, "{reports:?}");
        }
    }
}

fn false_deaths_at_half_loss(seed: u64, seconds: u32) -> u64 {
    let mut setup = formed(&format!("nodes = 50\nseed = {seed}\nfor = '{seconds}s'\nchecks = 'off'"));
    setup.hosts = None;
    setup.scenario.link = with_loss(0.5);
    setup.scenario.workload = tidings_sim::Workload::default();
    setup.scenario.workload.keys = 3;
    setup.run().expect("a valid scenario").false_positives
}

/// In its first rounds, a node has no tokens, and knows nothing of the loss.
#[test]
fn cluster_that_starts_under_heavy_loss_has_no_false_death() {
    assert_eq!(false_deaths_at_half_loss(8207, 10), 0);
}

/// One node misses the refutation, and all answers to its first last call are lost.
#[test]
fn node_that_misses_a_refutation_under_heavy_loss_asks_again() {
    assert_eq!(false_deaths_at_half_loss(31023, 30), 0);
}
