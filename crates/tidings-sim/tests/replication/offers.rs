//! Offers that are lost, that mislead, or that cannot list all members.

use std::collections::BTreeSet;

use tidings_core::Dialect;
use tidings_core::wire::tidings::hash_of;
use tidings_sim::{LinkConfig, World};

use super::{FRESH, SECOND, empty, settled, settled_offering, time_of};
use crate::common::*;

#[test]
fn lost_offers_of_steady_writers_are_not_repeated_over_tcp() {
    for seed in 0..3 {
        let mut world = settled(seed, 12, with_loss(0.1));
        write_steadily(&mut world, 0..12, 2);
        let before = total(&world, |stats| stats.connections_opened);
        write_steadily(&mut world, 0..12, 10);
        let opened = total(&world, |stats| stats.connections_opened) - before;
        assert!(opened <= 100, "seed {seed}: {opened} connections");
    }
}

#[test]
fn offers_are_rare_only_while_many_write_and_none_gets_lost() {
    // A round opens 1.4 exchanges on average. Offers come five times a second, or a third as often.
    for (writers, loss, expected) in [(12, 0.0, 2.5..3.7), (3, 0.0, 5.0..7.0), (12, 0.1, 5.0..7.5)] {
        let mut world = settled(1, 12, with_loss(loss));
        write_steadily(&mut world, 0..writers, 5);

        let before = total(&world, |stats| stats.exchanges_opened);
        write_steadily(&mut world, 0..writers, 10);
        let rate = (total(&world, |stats| stats.exchanges_opened) - before) as f64 / 12.0 / 10.0;
        assert!(expected.contains(&rate), "{rate} exchanges a second with {writers} writers and a loss of {loss}");
    }
}

#[test]
fn steady_writers_offer_changes_without_waiting_for_a_timer() {
    const NODES: usize = 20;
    let mut world = settled_offering(1, NODES, LinkConfig::default(), FRESH.interval);
    write_steadily(&mut world, 0..NODES, 2);
    world.take_events();

    // Count the exchanges that a node opens in the same millisecond in which it writes, or learns of a write.
    let opened = |world: &World, node| world.node(node).expect("a running node").stats().exchanges_opened;
    let (mut at_own_writes, mut at_others) = (0, 0);
    for millisecond in 0..5_000 {
        let before: Vec<u64> = (0..NODES).map(|node| opened(&world, node)).collect();
        let writer = (millisecond % 50 == 0).then_some(millisecond / 50 % NODES);
        if let Some(writer) = writer {
            set(&mut world, writer, "time", &millisecond.to_string());
        }
        world.run_until(world.now() + SECOND / 1_000);

        let changed: BTreeSet<usize> = world.take_events().into_iter().map(|(node, _)| node).collect();
        for node in changed.into_iter().filter(|node| opened(&world, *node) > before[*node]) {
            *if writer == Some(node) { &mut at_own_writes } else { &mut at_others } += 1;
        }
    }
    // There were 100 writes, and 400 offers.
    assert!(at_own_writes >= 90 && at_others >= 80, "{at_own_writes} and {at_others}");
}

/// Versions that differ by 128 have the same abbreviation, and steady writes keep nodes from comparing full fingerprints.
#[test]
fn replica_128_versions_behind_catches_up_while_others_write() {
    for seed in 0..5 {
        let mut world = cluster(seed, 8, |config| {
            config.dialect = Some(Dialect::Tidings);
            // An accusation would make the nodes compare their tables.
            config.detection.threshold = 100.0;
        });
        let owner = world.node(6).expect("a running node").id().clone();
        world.network().separate(&[7], 1);
        for count in 1..=128 {
            set(&mut world, 6, "count", &count.to_string());
        }
        for second in 0..7 {
            if second == 4 {
                world.network().heal();
            }
            set(&mut world, 7, "second", &second.to_string());
            write_steadily(&mut world, 0..6, 1);
        }
        assert_eq!(value(&world, 7, &owner, "count").as_deref(), Some("128"), "seed {seed}");
    }
}

#[test]
fn writer_repeats_lost_offers_until_its_write_is_replicated() {
    for seed in 0..5 {
        let mut world = settled(seed, 12, LinkConfig::default());
        world.network().separate(&[1], 1);
        set(&mut world, 1, "key", "value");
        world.run_until(world.now() + SECOND / 5);
        world.network().heal();
        let took =
            time_of(&mut world, |world| world.node(1).is_some_and(|node| node.replicated_version() == node.version()));
        assert!(took <= SECOND * 2 / 5, "seed {seed}: {took:?}");
    }
}

/// One list has room for 512 members. The writers are the last in the order of hashes.
#[test]
fn writes_spread_in_a_cluster_too_large_for_one_offer() {
    const NODES: usize = 530;
    let mut world = empty(1, LinkConfig::default());
    for index in 0..NODES {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.replication_interval = SECOND / 5;
        world.add(config).expect("a valid config");
    }
    let introduction = world.introduction().expect("running nodes");
    for index in 0..NODES {
        world.introduce(index, &introduction);
        world.take_events();
    }
    let mut nodes: Vec<usize> = (0..NODES).collect();
    nodes.sort_by_cached_key(|index| hash_of(&config(*index, 1).cluster_id, &id(*index, 1)));
    let writers = &nodes[NODES - 10..];
    for writer in writers {
        set(&mut world, *writer, "key", "value");
    }
    world.run_until(world.now() + SECOND * 3 / 2);
    let copies = world.take_events().iter().filter(|(_, event)| event.kind.code() == "key-changed").count();
    assert!(copies * 100 >= writers.len() * NODES * 90, "{copies} copies");
}
