//! A stream lasts as long as its member.

use std::io::ErrorKind;
use std::time::Duration;

use futures_lite::future::block_on;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_core::internal::{Delta, Link};
use tidings_core::wire::aiocluster::{self, Digest, Message, NodeDigest, Packet};
use tidings_core::{Address, NodeId, Outcome, ReportedSettings};
use tidings_driver::{Runtime, StreamError};
use tidings_sim::runtime::Simulated;

use super::{CUT, Trio, read_now};
use crate::{MINUTE, SECOND};

#[test]
fn stream_survives_an_outage_of_three_seconds() {
    for seed in 0..8 {
        let mut trio = Trio::new(seed);
        let mut ends = trio.open("a", "b");
        trio.sim.run_for(SECOND * u32::try_from(seed).expect("a small seed") / 8);
        trio.sim.partition(["a"], ["b", "c"]);
        block_on(ends[0].write_all(b"during")).expect("the stream is open");
        trio.sim.run_for(3 * SECOND);
        trio.sim.heal();

        trio.sim.run_for(MINUTE);
        assert_eq!(read_now(&mut ends[1]), Some(Ok(6)), "seed {seed}");
        trio.assert_works(&mut ends);
    }
}

#[test]
fn stream_survives_an_idle_hour() {
    let mut trio = Trio::new(1);
    let mut ends = trio.open("a", "b");
    trio.sim.run_for(60 * MINUTE);
    trio.assert_works(&mut ends);
}

#[test]
fn stream_survives_a_move_of_its_member() {
    let mut trio = Trio::new(1);
    let mut ends = trio.open("a", "b");
    let moved = trio.node("b").set_advertise_addr("10.0.0.3:7000").expect("the host's address");
    trio.sim.run_for(MINUTE);
    assert!(&moved != ends[0].peer() && trio.node("a").is_live(&moved));
    trio.assert_works(&mut ends);
}

#[test]
fn both_ends_are_cut_when_the_other_is_declared_dead() {
    let mut trio = Trio::new(1);
    let mut ends = trio.open("a", "b");
    trio.sim.partition(["a", "c"], ["b"]);

    let (a, b) = (trio.node("a"), trio.node("b"));
    trio.sim.run_until(MINUTE, || !a.is_live(&b.id()));
    trio.sim.run_for(Duration::from_millis(1));
    assert_eq!(read_now(&mut ends[0]), CUT);
    assert_eq!(trio.connect("a", "b").err(), Some(StreamError::NotLive { node: b.id() }));

    trio.sim.run_until(2 * MINUTE, || !b.is_live(&a.id()));
    trio.sim.run_for(Duration::from_millis(1));
    assert_eq!(read_now(&mut ends[1]), CUT);
}

#[test]
fn last_bytes_of_a_member_that_has_left_can_be_read_for_a_while() {
    for (pause, expected) in [(8 * SECOND, Some(Ok(4))), (30 * SECOND, CUT)] {
        let mut trio = Trio::new(1);
        let [mut dialled, mut accepted] = trio.open("a", "b");
        let b = trio.node("b");
        trio.sim.block_on(MINUTE, async move {
            accepted.write_all(b"last").await.and(accepted.close().await).expect("the stream is open");
            b.leave().await;
        });
        trio.sim.run_for(pause);
        assert_eq!(read_now(&mut dialled), expected);
    }
}

#[test]
fn stream_does_not_reach_the_successor_of_its_member() {
    let mut trio = Trio::new(1);
    let (a, former) = (trio.node("a"), trio.node("b").id());
    // While it is paused, the dialler does not learn of the restart.
    trio.sim.pause("a");
    trio.pods.crash(&mut trio.sim, "b");
    trio.sim.restart("b");
    trio.sim.run_until(MINUTE, || trio.pods.has_started("b"));
    let _listener = trio.node("b").listen("test").expect("the name is free");

    let to = former.clone();
    let mut connecting = Box::pin(async move { a.connect(&to, "test").await });
    assert!(block_on(futures_lite::future::poll_once(&mut connecting)).is_none(), "the member is still live");
    trio.sim.resume("a");
    assert_eq!(trio.sim.block_on(MINUTE, connecting).err(), Some(StreamError::NotLive { node: former }));
}

#[test]
fn restarted_member_opens_a_stream_before_its_peer_lists_it() {
    let mut trio = Trio::new(1);
    let b = trio.node("b");
    trio.pods.crash(&mut trio.sim, "a");
    // At another address, it gets its name only when its former process has been silent for long enough.
    trio.sim.partition(["a"], ["b", "c"]);
    trio.pods.start_on(&mut trio.sim, "elsewhere", "a", |builder| builder.seed("b:7000"));
    let pods = trio.pods.clone();
    trio.sim.run_until(MINUTE, || pods.has_started("a") && pods.node("a").is_live(&b.id()));

    let mut ends = trio.open("a", "b");
    assert!(!b.is_live(ends[1].peer()));
    trio.sim.run_for(MINUTE);
    trio.assert_works(&mut ends);
}

#[test]
fn refusals_and_failures_do_not_count_against_the_member() {
    let mut trio = Trio::new(1);
    let b = trio.node("b");
    let mut listener = b.listen("test").expect("the name is free");
    let waiting: Vec<_> = (0..128).map(|_| trio.connect("a", "b").expect("the backlog has room")).collect();
    for _ in 0..200 {
        let began = trio.sim.elapsed();
        assert_eq!(trio.connect("a", "b").err(), Some(StreamError::BacklogFull { node: b.id(), name: "test".into() }));
        assert!(trio.sim.elapsed() - began < SECOND / 10);
    }
    let _accepted = block_on(listener.accept());
    trio.connect("a", "b").expect("a place is free again");

    drop(listener);
    trio.sim.run_for(SECOND);
    assert!(waiting.into_iter().skip(1).all(|mut stream| read_now(&mut stream) == Some(Err(ErrorKind::UnexpectedEof))));
    trio.sim.run_for(MINUTE);
    assert_eq!(trio.alarms(), 0);
    assert_eq!(trio.node("a").member("b").and_then(|b| b.contact.failure), None);
}

#[test]
fn opening_to_a_silent_member_fails_in_time() {
    let mut trio = Trio::new(1);
    trio.sim.partition(["a"], ["b"]);
    let began = trio.sim.elapsed();
    let error = trio.connect("a", "b").expect_err("nothing arrives");
    assert!(matches!(error, StreamError::Failed { outcome: Outcome::TimedOut, .. }), "{error}");
    assert!(trio.sim.elapsed() - began <= trio.node("a").config().exchange_timeouts.connect + SECOND / 100);
}

#[test]
fn dial_allowed_applies_to_streams() {
    let only_c = |name: &str, builder: tidings_sim::runtime::Builder| match name {
        "b" => builder.dial_allowed(["10.0.0.4/32".parse().expect("a network")]),
        _ => builder,
    };
    let mut trio = Trio::with(1, only_c);
    let _listener = trio.node("a").listen("test").expect("the name is free");
    let error = trio.connect("b", "a").expect_err("a is excluded");
    assert!(matches!(error, StreamError::Failed { outcome: Outcome::Skipped, .. }), "{error}");
    trio.open("b", "c");
}

/// Gossips as an aiocluster node does, which knows no run.
async fn call_as_aiocluster_node(id: NodeId, cluster_id: String) {
    let packet = |message| {
        let settings = ReportedSettings::default();
        let cluster_id = cluster_id.as_str().into();
        aiocluster::encode(&Packet { cluster_id, protocol_revision: 0, settings, dialect: None, message })
    };
    let listener = Simulated::bind(([0, 0, 0, 0], 7000).into()).await.expect("a free port");
    for heartbeat in 1..10_000 {
        let entry = NodeDigest {
            node_id: id.clone(),
            heartbeat,
            last_gc_version: 0,
            max_version: 0,
            complete_version: None,
            run: None,
            released_version: None,
            silence_ms: None,
        };
        let digest = Digest { entries: vec![entry], partial: false };
        let (mut stream, message) = match Simulated::timeout(SECOND, Simulated::accept(&listener)).await {
            Some(accepted) => (accepted.expect("a connection").0, Message::SynAck { digest, delta: Delta::default() }),
            None => {
                let a = ([10, 0, 0, 2], 7000).into();
                (Simulated::connect(a).await.expect("the node listens"), Message::Syn { digest })
            }
        };
        let mut link = Link::dialled(1 << 16);
        link.open(&packet(message)).expect("a short packet");
        let _ = stream.write_all(&link.poll_write().expect("a frame")).await;
        Simulated::spawn(
            async move { drop(Simulated::timeout(SECOND / 10, stream.read_to_end(&mut Vec::new())).await) },
        );
    }
}

#[test]
fn aiocluster_node_has_no_streams_and_the_others_keep_theirs() {
    let mut trio = Trio::new(1);
    let mut ends = trio.open("a", "b");
    let (a, python) = (trio.node("a"), NodeId::new("python", 1, Address::new("10.0.0.5", 7000)));
    let (id, cluster_id) = (python.clone(), a.config().cluster_id);
    trio.sim.host("python", move || call_as_aiocluster_node(id.clone(), cluster_id.clone()));
    trio.sim.run_until(MINUTE, || a.is_live(&python) && a.dialect() == tidings_core::Dialect::Aiocluster);

    assert_eq!(block_on(a.connect(&python, "test")).err(), Some(StreamError::Aiocluster { node: python }));
    trio.assert_works(&mut ends);
    let mut ends = trio.open("a", "c");
    trio.assert_works(&mut ends);
}
