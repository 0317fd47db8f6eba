//! Members that end while their readers are at `max_state_bytes`.

use tidings_core::Dialect;
use tidings_sim::World;

use super::SECOND;
use crate::common::*;

/// Creates a cluster in which the first two nodes have each written 60 kB, and `is_limited` nodes hold only the first's.
fn full_cluster(seed: u64, nodes: usize, is_limited: fn(&str) -> bool) -> World {
    let mut world = cluster(seed, nodes, |config| {
        config.dialect = Some(Dialect::Tidings);
        if is_limited(config.node_id.name()) {
            config.limits.max_state_bytes = 100_000;
        }
    });
    for owner in 0..2 {
        set(&mut world, owner, "large", &"x".repeat(60_000));
        world.run_until(world.now() + 10 * SECOND);
    }
    world
}

#[test]
fn full_nodes_pass_a_farewell_on_before_evicting_the_leaver() {
    for seed in 0..3 {
        let mut world = full_cluster(seed, 12, |name| !["node0", "node1"].contains(&name));
        world.network().separate(&[5], 1);
        world.leave(0);
        world.run_until(world.now() + 2 * SECOND);
        world.crash(0);
        world.network().heal();
        world.run_until(world.now() + 20 * SECOND);
        let codes: Vec<_> = obituaries(&mut world).iter().map(|(_, event)| event.code()).collect();
        assert_eq!(codes, ["member-left"; 11], "seed {seed}");
    }
}

#[test]
fn dead_members_value_that_was_kept_out_is_not_fetched_again() {
    for seed in 0..2 {
        let mut world = full_cluster(seed, 20, |name| name == "node5");
        world.crash(1);
        world.run_until(world.now() + 10 * SECOND);
        let before = total(&world, |stats| stats.entries_skipped);
        assert!(before > 0, "nothing was kept out");
        world.run_until(world.now() + 200 * SECOND);
        let fetched = total(&world, |stats| stats.entries_skipped) - before;
        assert_eq!(fetched, 0, "seed {seed}");
    }
}
