//! A shutdown hands the last writes to a peer, and takes little longer if it cannot.

use std::time::Duration;

use tidings_core::Liveness;
use tidings_driver::{ShutdownReport, Transport, WriteError};
use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, quiet_cluster, start, start_with};

/// Returns the report, and how long the shutdown took.
fn shut_down(sim: &mut Sim, node: &Cluster) -> (ShutdownReport, Duration) {
    let (node, began) = (node.clone(), sim.elapsed());
    (sim.block_on(MINUTE, async move { node.shutdown().await }), sim.elapsed() - began)
}

#[test]
fn peer_has_every_write_and_declares_the_node_dead() {
    for transport in [Transport::default(), Transport::Tcp] {
        for bytes in [10, 30_000] {
            let mut sim = Sim::new(1);
            let [writer, readers @ ..] =
                ["a", "b", "c"].map(|name| start_with(&mut sim, name, move |builder| builder.transport(transport)));
            sim.run_for(5 * SECOND);
            fill(&writer, 5, bytes);
            writer.delete("key0").expect("a valid key");

            let (report, took) = shut_down(&mut sim, &writer);
            assert!(readers.iter().any(|reader| has_all(reader, &writer)), "{transport:?}, {bytes} bytes");
            assert!(report.handed_over && took < SECOND, "{report:?} after {took:?}");
            let is_dead = |reader: &Cluster| reader.member("a").is_some_and(|it| it.liveness == Liveness::Dead);
            sim.run_until(MINUTE, || readers.iter().all(|reader| is_dead(reader) && has_all(reader, &writer)));
        }
    }
}

#[test]
fn participant_gets_every_write_of_a_shared_key() {
    // Beyond the limit, writes do not fit among the writer's own keys.
    for count in [5, 150] {
        let mut sim = Sim::new(1);
        let nodes = ["a", "b"].map(|name| {
            start_with(&mut sim, name, |builder| {
                builder.shared_map(true).config(|config| config.limits.max_keys_per_node = 100)
            })
        });
        let [written, read] = nodes.each_ref().map(|node| node.shared_map().expect("the map is on"));
        sim.run_for(10 * SECOND);
        for number in 0..count {
            written.set(&format!("key{number}"), "value").expect("the map is open");
        }

        let (report, _) = shut_down(&mut sim, &nodes[0]);
        sim.run_for(SECOND);
        assert_eq!(read.list("").len(), count, "{report:?}");
        assert!(report.handed_over);
    }
}

#[test]
fn node_that_is_alone_stops_at_once() {
    let mut sim = Sim::new(1);
    let alone = start(&mut sim, "a");
    fill(&alone, 1, 10);
    let (report, took) = shut_down(&mut sim, &alone);
    assert!(!report.handed_over && took.is_zero(), "{report:?} after {took:?}");
}

#[test]
fn node_with_no_pending_write_stops_at_once() {
    let mut sim = Sim::new(1);
    let [writer, _reader] = quiet_cluster(&mut sim, ["a", "b"]);
    fill(&writer, 1, 10);
    sim.run_for(SECOND * 5 / 2);
    let (report, took) = shut_down(&mut sim, &writer);
    assert!(report.handed_over && took < SECOND / 20, "{report:?} after {took:?}");
}

#[test]
fn pending_write_delays_a_cut_off_node_by_at_most_a_second() {
    for transport in [Transport::default(), Transport::Tcp] {
        for tenths in [0, 7, 25] {
            let [idle, pending] = [0, 1].map(|writes| {
                let mut sim = Sim::new(1);
                let [writer, _reader] =
                    ["a", "b"].map(|name| start_with(&mut sim, name, move |builder| builder.transport(transport)));
                sim.run_for(5 * SECOND);
                sim.partition(["a"], ["b"]);
                sim.run_for(SECOND * tenths / 10);
                fill(&writer, writes, 10);
                let (report, took) = shut_down(&mut sim, &writer);
                assert_eq!(report.handed_over, writes == 0);
                took
            });
            assert!(pending <= idle + SECOND + SECOND / 100, "{transport:?}, {tenths}: {pending:?} against {idle:?}");
        }
    }
}

#[test]
fn leave_is_not_followed_by_a_hand_over() {
    for is_cut_off in [false, true] {
        let mut sim = Sim::new(1);
        let [writer, _reader] = ["a", "b"].map(|name| {
            start_with(&mut sim, name, |builder| builder.leave_timeout(SECOND).shutdown_timeout(SECOND / 2))
        });
        sim.run_for(5 * SECOND);
        if is_cut_off {
            sim.partition(["a"], ["b"]);
        }
        fill(&writer, 1, 10);
        let began = sim.elapsed();
        let report = sim.block_on(MINUTE, async move { writer.leave().await });
        assert!(sim.elapsed() - began <= SECOND * 3 / 2 + SECOND / 100, "{report:?}");
        assert_eq!(report.shutdown.handed_over, !is_cut_off);
    }
}

#[test]
fn abandoned_shutdown_refuses_writes_and_still_hands_over() {
    let mut sim = Sim::new(1);
    let [writer, reader] = quiet_cluster(&mut sim, ["a", "b"]);
    fill(&writer, 1, 10);
    let node = writer.clone();
    assert_eq!(sim.block_on(MINUTE, async move { futures_lite::future::poll_once(node.shutdown()).await }), None);
    assert_eq!((writer.is_running(), writer.set("late", 1)), (false, Err(WriteError::Stopped)));

    let node = writer.clone();
    sim.block_on(2 * SECOND, async move { node.wait_until_stopped().await });
    assert!(has_all(&reader, &writer));
}
