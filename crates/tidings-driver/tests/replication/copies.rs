//! The waits for other members to hold a write.

use std::time::Duration;

use futures_lite::future::zip;
use tidings_core::Dialect;
use tidings_driver::{Transport, WaitError};
use tidings_sim::runtime::{Carrier, Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, held, quiet_cluster, start, start_with};
use crate::with_bandwidth;

const SEVEN: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];

/// Waits for copies of all that `writer` has written.
fn wait_for_copies(sim: &mut Sim, writer: &Cluster, count: usize, timeout: Duration) -> Result<(), WaitError> {
    let writer = writer.clone();
    sim.block_on(timeout + SECOND, async move { writer.wait_for_copies(writer.version(), count, timeout).await })
}

#[test]
fn short_values_behind_a_missing_long_one_are_not_replicated() {
    const NAMES: [&str; 4] = ["a", "b", "c", "d"];
    let mut sim = Sim::new(1);
    let [writer, readers @ ..] = quiet_cluster(&mut sim, NAMES);
    sim.block(Carrier::Tcp, NAMES, NAMES);
    fill(&writer, 1, 5_000);
    let mut write_short = || {
        assert!(sim.elapsed() < 2 * MINUTE, "the short values do not arrive");
        writer.set("short", sim.elapsed().as_secs()).expect("a valid key");
        sim.run_for(SECOND);
    };
    while !readers.iter().all(|reader| reader.member("a").is_some_and(|member| member.get("short").is_some())) {
        write_short();
    }
    // Each reader now asks for the values after the one that it holds.
    for _ in 0..5 {
        write_short();
    }
    assert!(readers.iter().all(|reader| held(reader, &writer) == 0));
    assert_eq!(writer.replicated_version(), 0);
    assert_eq!(writer.copies(1), 0);

    sim.heal();
    sim.run_until(MINUTE, || writer.replicated_version() == writer.version());
    assert!(readers.iter().all(|reader| has_all(reader, &writer)));
}

/// Waits until all that `writer` has written is replicated.
fn wait_until_replicated(sim: &mut Sim, writer: &Cluster, timeout: Duration) -> Result<(), WaitError> {
    let writer = writer.clone();
    sim.block_on(timeout + SECOND, async move { writer.wait_until_replicated(writer.version(), timeout).await })
}

#[test]
fn cut_off_writer_is_not_replicated_until_the_network_heals() {
    // `a` has no seed but itself.
    for (position, name) in ["a", "b"].into_iter().enumerate() {
        let mut sim = Sim::new(1);
        let nodes = quiet_cluster(&mut sim, ["a", "b", "c"]);
        let writer = &nodes[position];
        sim.partition([name], ["a", "b", "c"].into_iter().filter(|other| *other != name));
        writer.set("key", "value").expect("a valid key");
        let error = wait_until_replicated(&mut sim, writer, MINUTE).expect_err("nobody holds the write").to_string();
        assert!(error.contains("this node is isolated"), "{error}");
        let error = wait_for_copies(&mut sim, writer, 1, SECOND).expect_err("nobody holds the write").to_string();
        assert!(error.contains("waiting for 1 copy of version 1; 0 confirmed"), "{error}");

        sim.heal();
        assert_eq!(wait_until_replicated(&mut sim, writer, 20 * SECOND), Ok(()));
        assert_eq!(wait_for_copies(&mut sim, writer, 2, 10 * SECOND), Ok(()));
    }
}

#[test]
fn writer_whose_seed_never_answered_is_not_replicated() {
    let mut sim = Sim::new(1);
    let writer = start(&mut sim, "b");
    writer.set("key", "value").expect("a valid key");
    let error = wait_until_replicated(&mut sim, &writer, 5 * SECOND).expect_err("nobody holds the write").to_string();
    assert!(error.contains("this node is not synced"), "{error}");

    let seed = start(&mut sim, "a");
    assert_eq!(wait_until_replicated(&mut sim, &writer, MINUTE), Ok(()));
    assert!(has_all(&seed, &writer));
}

#[test]
fn only_a_writer_without_other_seeds_is_replicated_alone() {
    for (stays, is_replicated) in [(0, true), (1, false)] {
        let mut sim = Sim::new(1);
        let nodes = quiet_cluster(&mut sim, ["a", "b"]);
        let leaver = nodes[1 - stays].clone();
        sim.block_on(MINUTE, async move { leaver.leave().await });
        nodes[stays].set("key", "value").expect("a valid key");
        assert_eq!(wait_until_replicated(&mut sim, &nodes[stays], 20 * SECOND).is_ok(), is_replicated);
    }

    let mut sim = Sim::new(1);
    let first = start(&mut sim, "a");
    first.set("key", "value").expect("a valid key");
    assert_eq!(wait_until_replicated(&mut sim, &first, Duration::ZERO), Ok(()));
}

#[test]
fn one_dead_member_of_three_does_not_hold_up_a_writer() {
    let mut sim = Sim::new(1);
    let [writer, ..] = quiet_cluster(&mut sim, ["a", "b", "c"]);
    sim.crash("c");
    writer.set("key", "value").expect("a valid key");
    assert_eq!(wait_until_replicated(&mut sim, &writer, 20 * SECOND), Ok(()));
}

#[test]
fn copy_count_is_confirmed_promptly_but_never_early() {
    for transport in [Transport::default(), Transport::Tcp] {
        let mut sim = Sim::new(1);
        let [writer, readers @ ..] =
            SEVEN.map(|name| start_with(&mut sim, name, move |builder| builder.transport(transport)));
        sim.run_for(25 * SECOND);
        for count in 1..=6 {
            for bytes in [10, 30_000] {
                fill(&writer, 1, bytes);
                assert_eq!(wait_for_copies(&mut sim, &writer, count, 2 * SECOND), Ok(()));
                assert!(readers.iter().filter(|reader| has_all(reader, &writer)).count() >= count);
            }
        }
    }
}

#[test]
fn copies_of_an_earlier_write_are_confirmed_within_a_second() {
    let mut sim = Sim::new(1);
    let [writer, ..] = quiet_cluster(&mut sim, SEVEN);
    for value in 0..5 {
        writer.set("key", value).expect("a valid key");
        sim.run_for(3 * SECOND);
        assert_eq!(wait_for_copies(&mut sim, &writer, 6, SECOND), Ok(()));
    }
}

#[test]
fn wait_for_many_copies_does_not_make_later_waits_cost_more() {
    let exchanges_after_wait_for = |count| {
        let mut sim = Sim::new(1);
        let [writer, ..] = quiet_cluster(&mut sim, SEVEN);
        fill(&writer, 1, 10);
        assert_eq!(wait_for_copies(&mut sim, &writer, count, MINUTE), Ok(()));

        let before = writer.stats().core.exchanges_opened;
        let end = sim.elapsed() + 20 * SECOND;
        while sim.elapsed() < end {
            writer.set("key", writer.version()).expect("a valid key");
            assert_eq!(wait_for_copies(&mut sim, &writer, 1, MINUTE), Ok(()));
        }
        writer.stats().core.exchanges_opened - before
    };
    let [usual, after_six] = [1, 6].map(exchanges_after_wait_for);
    assert!(after_six < usual * 5 / 4, "{after_six} exchanges instead of {usual}");
}

#[test]
fn peers_that_list_a_namesake_confirm_no_copy() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        let mut sim = Sim::new(1);
        let _nodes = ["a", "b", "c"].map(|name| start_with(&mut sim, name, move |builder| builder.dialect(dialect)));
        sim.run_for(25 * SECOND);

        let builder = Cluster::builder("c").listen("test:7000").seed("a:7000").dialect(dialect).key_value("key", "v");
        let writer = sim.block_on(MINUTE, builder.start()).expect("the node starts");
        assert!(wait_for_copies(&mut sim, &writer, 1, 5 * SECOND).is_err(), "{dialect}");
    }
}

#[test]
fn copies_are_confirmed_in_aioclusters_dialect() {
    let mut sim = Sim::new(1);
    let [writer, readers @ ..] =
        ["a", "b", "c"].map(|name| start_with(&mut sim, name, |builder| builder.dialect(Dialect::Aiocluster)));
    fill(&writer, 1, 10);
    assert_eq!(wait_for_copies(&mut sim, &writer, 2, 10 * SECOND), Ok(()));
    assert!(readers.iter().all(|reader| has_all(reader, &writer)));
}

#[test]
fn restarted_holder_no_longer_counts_as_a_copy() {
    let mut sim = Sim::new(1);
    let writer = start(&mut sim, "a");
    let first_run = start_with(&mut sim, "b", |builder| builder.generation(1)).run();
    fill(&writer, 20, 50_000);
    assert_eq!(wait_for_copies(&mut sim, &writer, 1, MINUTE), Ok(()));
    // The new run needs 20 s for its copy.
    sim.set_links(with_bandwidth(50_000));
    sim.restart("b");
    sim.run_until(15 * SECOND, || writer.member("b").is_some_and(|b| b.is_live() && b.run != Some(first_run)));
    assert_eq!(writer.copies(writer.version()), 0);
}

#[test]
fn copy_count_outside_1_to_6_is_refused() {
    let mut sim = Sim::new(1);
    let writer = start(&mut sim, "a");
    for count in [0, 7, usize::MAX] {
        let error = wait_for_copies(&mut sim, &writer, count, MINUTE).expect_err("the count is out of range");
        assert_eq!(error.to_string(), format!("count is {count}; wait for 1 to 6 copies"));
    }
    assert!(sim.elapsed() < SECOND);
}

#[test]
fn wait_for_copies_ends_when_the_node_stops() {
    let mut sim = Sim::new(1);
    let writer = start(&mut sim, "a");
    let (result, _) =
        sim.block_on(MINUTE, async move { zip(writer.wait_for_copies(1, 1, Duration::MAX), writer.shutdown()).await });
    assert!(matches!(result, Err(WaitError::Stopped { .. })), "{result:?}");
}
