//! A node at rest wakes up seldom and opens few exchanges, at no cost to detection.

use std::time::Duration;

use tidings_sim::World;

use crate::common::{obituaries, pass, secs, settle, total, with_latency};

const NODES: usize = 40;

fn resting(seed: u64, nodes: usize) -> World {
    settle(World::new(seed, with_latency("100us")), nodes, secs(90), |_, _, _| {})
}

/// Returns in how many of the next second's milliseconds any node begins a round.
fn moments_with_rounds(world: &mut World) -> usize {
    let has_rounds = |_: &u32| {
        let before = total(world, |stats| stats.rounds);
        pass(world, Duration::from_millis(1));
        total(world, |stats| stats.rounds) > before
    };
    (0..1_000).filter(has_rounds).count()
}

/// Fails without `follow-call`.
#[test]
fn rounds_follow_calls_until_a_member_dies() {
    for seed in 1..=5 {
        let mut world = resting(seed, NODES);
        let at_rest = moments_with_rounds(&mut world);
        world.power_off(7);
        pass(&mut world, Duration::from_secs(60));
        let after_death = moments_with_rounds(&mut world);
        assert!(at_rest < NODES / 3 && after_death > NODES * 3 / 4, "seed {seed}: {at_rest}, then {after_death}");
    }
}

#[test]
fn a_fast_caller_hardly_speeds_up_the_rounds_of_others() {
    let world = World::new(1, with_latency("100us"));
    let mut world = settle(world, 10, secs(60), |index, _, config| {
        if index % 2 == 0 {
            config.gossip_interval = Duration::from_millis(150);
        }
    });
    let rounds =
        |world: &World| Vec::from_iter((1..10).step_by(2).filter_map(|it| Some(world.node(it)?.stats().rounds)));

    let before = rounds(&world);
    pass(&mut world, Duration::from_secs(150));
    let added = Vec::from_iter(rounds(&world).iter().zip(before).map(|(after, before)| after - before));
    assert!(added.iter().all(|rounds| (149..=161).contains(rounds)), "{added:?}");
    assert!(added.iter().any(|rounds| *rounds > 151), "no node follows a fast one: {added:?}");
}

#[test]
fn a_node_at_rest_opens_little_more_than_one_exchange_a_round() {
    let mut world = resting(1, NODES);
    let counts = |world: &World| (total(world, |stats| stats.exchanges_opened), total(world, |stats| stats.rounds));
    let before = counts(&world);
    pass(&mut world, Duration::from_secs(100));
    let after = counts(&world);
    let per_round = (after.0 - before.0) as f64 / (after.1 - before.1) as f64;
    assert!((1.09..1.15).contains(&per_round), "{per_round}");
}

/// Such a node has only the calls of others to go by. As few random calls would leave gaps that it takes for deaths.
#[test]
fn a_node_that_can_dial_nobody_hears_from_all_resting_members() {
    for nodes in [4, 10] {
        let mut world = resting(1, nodes);
        world.network().set_walled_in(2, true);
        // Until it has noticed its firewall, it blames the others.
        pass(&mut world, Duration::from_mins(1));
        world.take_events();
        pass(&mut world, Duration::from_hours(1));
        assert_eq!(obituaries(&mut world), [], "{nodes} nodes");
    }
}
