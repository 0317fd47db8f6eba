//! Writes and messages while members leave, restart and vanish.

use tidings_driver::Transport;
use tidings_sim::runtime::{Builder, Carrier, Cluster, Runtime, Sim, Simulated};

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// Starts these members with the first as their seed, and lets them settle.
fn cluster(seed: u64, names: &[&str], configure: fn(Builder) -> Builder) -> (Sim, Pods) {
    let mut sim = Sim::new(seed);
    let pods = Pods::default();
    for name in names {
        let seed = format!("{}:7000", names[0]);
        pods.start(&mut sim, name, move |builder| configure(builder.seed(&seed)));
    }
    sim.run_for(10 * SECOND);
    (sim, pods)
}

fn holds(reader: &Cluster, owner: &Cluster, key: &str) -> bool {
    reader.node_state(&owner.id()).is_some_and(|state| state.get(key).is_some())
}

/// Lets `a` leave right after a long write, and checks that `b` has the write when `leave` returns.
fn assert_leave_delivers(mut sim: Sim, pods: &Pods) {
    let leaver = pods.node("a");
    leaver.set("last", "x".repeat(5_000)).expect("a valid key-value");
    let report = sim.block_on(2 * SECOND, async move { leaver.leave().await });
    assert_eq!((report.notified, report.timed_out), (1, false));
    assert!(holds(&pods.node("b"), &pods.node("a"), "last"));
}

#[test]
fn notified_member_holds_the_last_write() {
    for seed in 0..5 {
        let (sim, pods) = cluster(seed, &["a", "b"], |builder| builder);
        assert_leave_delivers(sim, &pods);
    }
}

#[test]
fn leave_does_not_wait_for_a_silent_caller() {
    let (mut sim, pods) = cluster(1, &["a", "b"], |builder| builder);
    let leaver = pods.node("a");
    let report = sim.block_on(SECOND, async move {
        let address = Simulated::resolve("a", 7000).await.unwrap()[0];
        let _silent = Simulated::connect(address).await.unwrap();
        Simulated::sleep(SECOND / 10).await;
        leaver.leave().await
    });
    assert_eq!((report.notified, report.timed_out, report.shutdown.exchanges_cancelled), (1, false, 1));
}

#[test]
fn node_that_has_not_fetched_the_table_delivers_its_last_write() {
    for seed in 0..5 {
        let (mut sim, pods) = cluster(seed, &["a"], |builder| builder.transport(Transport::Tcp));
        pods.start(&mut sim, "b", |builder| builder.seed("a:7000"));
        sim.run_until(MINUTE, || pods.node("a").live_nodes().len() == 2);
        assert_leave_delivers(sim, &pods);
    }
}

#[test]
fn restarted_member_has_no_copies_before_it_wins_its_name() {
    let (mut sim, pods) = cluster(1, &["a", "b"], |builder| builder);
    sim.partition(["b"], ["a", "test"]);
    pods.crash(&mut sim, "b");
    let successor = sim.block_on(MINUTE, async {
        let node = Cluster::builder("b").listen("test:7000").seed("a:7000").start().await.unwrap();
        let version = node.set("key", 1).unwrap();
        node.wait_for_copies(version, 1, MINUTE).await.unwrap();
        node
    });
    assert!(holds(&pods.node("a"), &successor, "key"));
}

#[test]
fn relay_that_vanishes_during_a_transfer_is_passed_over() {
    for seed in 0..3 {
        let (mut sim, pods) = cluster(seed, &["owner", "relay", "reader"], |builder| builder);
        let [owner, reader] = ["owner", "reader"].map(|name| pods.node(name));
        sim.block(Carrier::Tcp, ["owner"], ["reader"]);
        for number in 0..10 {
            owner.set(number.to_string(), "x".repeat(50_000)).unwrap();
        }
        sim.run_until(MINUTE, || holds(&reader, &owner, "1"));
        sim.heal();
        sim.partition(["relay"], ["owner", "reader"]);
        pods.crash(&mut sim, "relay");
        sim.run_until(5 * SECOND, || holds(&reader, &owner, "9"));
    }
}

#[test]
fn message_does_not_reach_the_next_process_at_its_address() {
    let (mut sim, pods) = cluster(1, &["a"], |builder| builder);
    let sender = pods.node("a");
    sim.block_on(MINUTE, async move {
        let start = |name| Cluster::builder(name).listen("test:7000").seed("a:7000").start();
        let recipient = start("recipient").await.unwrap();
        Simulated::sleep(5 * SECOND).await;
        let id = recipient.id();
        drop(recipient);
        let other = start("other").await.unwrap();
        other.wait_until_synced(SECOND).await.unwrap();
        assert!(sender.is_live(&id));
        sender.send(&id, "take job 7").await.unwrap_err();
        assert_eq!(Simulated::timeout(SECOND, other.receive()).await, None);
    });
}
