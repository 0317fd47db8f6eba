//! Which events reach the task that calls the hooks, and what a panic in a callback does.

use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};

use tidings_core::Member;
use tidings_sim::runtime::{Cluster, Sim};

use super::SECOND;
use super::pods::Pods;

#[test]
fn events_without_a_hook_need_no_turn_of_the_hooks_task() {
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    pods.start(&mut sim, "a", |builder| builder.event_buffer(16).on_key_change("wanted", |_, _, _, _| {}));
    sim.run_for(SECOND);
    // No task runs between these writes, so they would overflow the buffer if they waited for one.
    let node = pods.node("a");
    for number in 0..100 {
        node.set("other", number.to_string()).unwrap();
    }
    node.set("wanted", "1").unwrap();
    sim.run_for(SECOND);
    let hooks = node.stats().hooks;
    assert_eq!((hooks.calls, hooks.events_lost), (1, 0));
}

#[test]
#[should_panic(expected = "host \"a\", after 1s of the simulation with seed 7: a hook panicked: port is 0")]
fn assertion_in_a_hook_fails_the_run() {
    let mut sim = Sim::new(7);
    let pods = Pods::default();
    pods.start(&mut sim, "a", |builder| {
        builder.on_key_change("port", |_, key, _, new| assert!(new != Some("0"), "{key} is 0"))
    });
    sim.run_for(SECOND);
    pods.node("a").set("port", 0).unwrap();
    sim.run_for(SECOND);
}

fn has_a_port(member: &Member) -> bool {
    assert!(member.get("port") != Some("0"), "port is 0");
    member.get("port").is_some()
}

#[test]
fn assertion_in_a_condition_fails_the_run() {
    let mut sim = Sim::new(7);
    sim.host("a", || async {
        let node = Cluster::builder("a").listen("a:7000").start().await.unwrap();
        let _group = node.group(has_a_port);
        pending::<()>().await;
    });
    Pods::default().start(&mut sim, "b", |builder| builder.seed("a:7000").key_value("port", 0));
    let panic = catch_unwind(AssertUnwindSafe(|| sim.run_for(10 * SECOND))).unwrap_err();
    let expected = format!("host \"a\", {sim}: a group's condition on \"a\" panicked for \"b\": port is 0");
    assert_eq!(panic.downcast_ref::<String>(), Some(&expected));
}

/// No later step of the simulation could report it.
#[test]
#[should_panic(expected = "a group's condition on \"a\" panicked for \"a\": port is 0")]
fn assertion_in_a_condition_fails_the_test_that_runs_it() {
    let mut sim = Sim::new(7);
    let pods = Pods::default();
    pods.start(&mut sim, "a", |builder| builder.key_value("port", 0));
    sim.run_for(SECOND);
    let _group = pods.node("a").group(has_a_port);
}
