//! The key-values of members that have ended.

use std::iter;

use tidings_core::{EventKind, Liveness};
use tidings_sim::runtime::{Cluster, Sim};

use super::{MINUTE, SECOND, fill, has_all, quiet_cluster, start, start_with};

fn start_fetching(sim: &mut Sim, name: &str) -> Cluster {
    start_with(sim, name, |builder| builder.fetch_ended_within(MINUTE))
}

fn liveness(node: &Cluster, name: &str) -> Option<Liveness> {
    node.member(name).map(|member| member.liveness)
}

fn leave(sim: &mut Sim, node: &Cluster) {
    let node = node.clone();
    let _ = sim.block_on(MINUTE, async move { node.leave().await });
}

#[test]
fn survivor_that_was_cut_off_gets_the_last_writes() {
    for (cut, bytes) in [(10 * SECOND, 10), (10 * SECOND, 50_000), (2 * MINUTE, 10), (2 * MINUTE, 50_000)] {
        let mut sim = Sim::new(1);
        let [a, b, writer] = quiet_cluster(&mut sim, ["a", "b", "writer"]);
        sim.partition(["b"], ["a", "writer"]);
        fill(&writer, 10, bytes);
        sim.run_until(MINUTE, || has_all(&a, &writer));
        sim.crash("writer");
        sim.run_for(cut);
        assert!(!has_all(&b, &writer));
        sim.heal();
        sim.run_until(30 * SECOND, || has_all(&b, &writer));
    }
}

#[test]
fn last_write_with_a_single_copy_reaches_a_large_cluster() {
    let mut sim = Sim::new(1);
    let names: Vec<String> = (0..30).map(|number| format!("n{number}")).chain(["a".to_owned()]).collect();
    let others: Vec<Cluster> = names.iter().rev().map(|name| start(&mut sim, name)).collect();
    let [witness, writer] = ["witness", "writer"].map(|name| start(&mut sim, name));
    sim.run_for(10 * SECOND);
    sim.partition(["witness", "writer"], names.iter().map(String::as_str));
    fill(&writer, 1, 10);
    sim.run_until(MINUTE, || has_all(&witness, &writer));
    sim.crash("writer");
    sim.run_for(MINUTE);
    sim.heal();
    sim.run_until(30 * SECOND, || others.iter().all(|node| has_all(node, &writer)));
}

#[test]
fn newcomer_fetches_the_members_that_ended_within_its_window() {
    let mut sim = Sim::new(1);
    let [_, old, dead, left] = quiet_cluster(&mut sim, ["a", "old", "dead", "left"]);
    for owner in [&old, &dead, &left] {
        fill(owner, 3, 50_000);
    }
    sim.run_for(5 * SECOND);
    sim.crash("old");
    sim.run_for(MINUTE);
    sim.crash("dead");
    leave(&mut sim, &left);
    sim.run_for(10 * SECOND);
    let plain = start(&mut sim, "plain");
    let newcomer = start_fetching(&mut sim, "newcomer");
    let mut events = newcomer.subscribe();
    sim.run_until(5 * SECOND, || has_all(&newcomer, &dead) && has_all(&newcomer, &left));
    sim.run_for(2 * MINUTE);

    let ended = ["old", "dead", "left"];
    assert_eq!(ended.map(|name| liveness(&newcomer, name)), [None, Some(Liveness::Dead), Some(Liveness::Left)]);
    assert_eq!(ended.map(|name| liveness(&plain, name)), [None; 3]);
    for event in iter::from_fn(|| events.try_next()) {
        match event.expect("no event is lost").kind {
            EventKind::NodeJoined { node } => assert!(!ended.contains(&node.name()), "{node} joined"),
            EventKind::KeyChanged { .. } => {}
            other => panic!("unexpected event: {other}"),
        }
    }
}

#[test]
fn wait_for_ended_members_covers_what_only_some_members_know() {
    for seed in 0..5 {
        let mut sim = Sim::new(seed);
        let [_, _, dead, left] = quiet_cluster(&mut sim, ["a", "witness", "dead", "left"]);
        fill(&dead, 3, 50_000);
        fill(&left, 1, 10);
        sim.run_for(5 * SECOND);
        sim.crash("dead");
        leave(&mut sim, &left);
        sim.run_for(10 * SECOND);
        let _unaware = ["b", "c", "d"].map(|name| start(&mut sim, name));
        sim.run_for(5 * SECOND);

        let newcomer = start_fetching(&mut sim, "newcomer");
        let waiting = newcomer.clone();
        sim.block_on(MINUTE, async move { waiting.wait_for_ended_members(15 * SECOND).await }).unwrap();
        assert!(has_all(&newcomer, &dead) && has_all(&newcomer, &left), "seed {seed}");
    }
}

#[test]
fn replacement_fetches_ended_members_while_its_predecessor_is_still_listed() {
    let mut sim = Sim::new(1);
    let [a, predecessor, left] = quiet_cluster(&mut sim, ["a", "b", "left"]);
    leave(&mut sim, &left);
    sim.run_for(30 * SECOND);
    // Peers wait longer for a member that was busy just before it went silent.
    for _ in 0..3 {
        sim.pause("b");
        sim.run_for(SECOND);
        sim.resume("b");
        sim.run_for(SECOND / 2);
    }
    sim.pause("b");

    let builder = |_| Cluster::builder("b").listen("spare:7000").seed("a:7000").fetch_ended_within(MINUTE);
    let replacement = start_with(&mut sim, "spare", builder);
    sim.run_for(5 * SECOND);
    assert!(a.live_nodes().contains(&predecessor.id()));
    assert_eq!(liveness(&replacement, "left"), Some(Liveness::Left));
}

#[test]
fn wait_for_ended_members_ends_if_there_is_nothing_to_fetch() {
    let mut sim = Sim::new(1);
    let alone = start_fetching(&mut sim, "a");
    sim.block_on(MINUTE, async move { alone.wait_for_ended_members(SECOND).await }).unwrap();

    for node in [start(&mut sim, "plain"), start_fetching(&mut sim, "fetching")] {
        sim.block_on(MINUTE, async move { node.wait_for_ended_members(5 * SECOND).await }).unwrap();
    }
}

#[test]
fn fetched_member_is_forgotten_when_the_others_forget_it() {
    let mut sim = Sim::new(1);
    let [a, _] = quiet_cluster(&mut sim, ["a", "dead"]);
    sim.crash("dead");
    sim.run_for(40 * SECOND);
    let newcomer = start_fetching(&mut sim, "newcomer");
    sim.run_for(59 * MINUTE);
    assert!(newcomer.member("dead").is_some());
    sim.run_until(MINUTE, || a.member("dead").is_none());
    sim.run_until(2 * SECOND, || newcomer.member("dead").is_none());
}

#[test]
fn fetched_member_joins_if_it_returns_or_restarts() {
    let mut sim = Sim::new(1);
    let _nodes = quiet_cluster(&mut sim, ["a", "b", "paused", "restarted"]);
    sim.pause("paused");
    sim.crash("restarted");
    sim.run_for(30 * SECOND);
    let newcomer = start_fetching(&mut sim, "newcomer");
    sim.run_until(5 * SECOND, || newcomer.dead_nodes().len() == 2);
    sim.resume("paused");
    sim.restart("restarted");
    sim.run_until(5 * SECOND, || newcomer.live_nodes().len() == 5);
}

#[test]
fn newcomer_fetches_a_member_that_was_suspect_when_it_joined() {
    for seed in 0..3 {
        let mut sim = Sim::new(seed);
        let a =
            start_with(&mut sim, "a", |builder| builder.config(|config| config.detection.suspicion_time = 10 * SECOND));
        let writer = start(&mut sim, "writer");
        fill(&writer, 1, 10);
        sim.run_for(25 * SECOND);
        sim.pause("writer");
        sim.run_until(MINUTE, || liveness(&a, "writer") == Some(Liveness::Suspect));
        let newcomer = start_fetching(&mut sim, "newcomer");
        sim.run_until(MINUTE, || liveness(&a, "writer") == Some(Liveness::Dead));
        sim.run_until(5 * SECOND, || has_all(&newcomer, &writer));
    }
}
