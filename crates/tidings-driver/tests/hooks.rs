//! Which events reach the task that calls the hooks, and what a panic in a callback does.

use std::collections::BTreeMap;
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use tidings_core::{Member, NodeId};
use tidings_sim::internal::block_hooks_for;
use tidings_sim::runtime::{Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND};

/// The keys below `app/`, as a hook of the node `a` has heard of them. The hook blocks at the key `app/stall`.
#[derive(Clone, Default)]
struct Mirror(Arc<Mutex<BTreeMap<(NodeId, String), String>>>);

impl Mirror {
    /// Starts `a`, which keeps the mirror, and `b`.
    fn start(sim: &mut Sim, pods: &Pods) -> Mirror {
        let mirror = Mirror::default();
        let kept = mirror.clone();
        pods.start(sim, "a", move |builder| {
            let kept = kept.clone();
            builder.event_buffer(64).on_key_change("app/", move |node, key, old, new| kept.hear(node, key, old, new))
        });
        pods.start(sim, "b", |builder| builder.seed("a:7000"));
        sim.run_for(5 * SECOND);
        mirror
    }

    fn hear(&self, node: &NodeId, key: &str, old: Option<&str>, new: Option<&str>) {
        if key == "app/stall" {
            block_hooks_for(MINUTE);
        }
        let (mut values, place) = (self.0.lock().expect("no hook has panicked"), (node.clone(), key.to_owned()));
        let before = match new {
            Some(new) => values.insert(place, new.to_owned()),
            None => values.remove(&place),
        };
        assert_eq!(before.as_deref(), old, "the old value of {key} is the one that the hook has heard");
        assert_ne!(old, new, "{key} has not changed");
    }

    #[track_caller]
    fn assert_equals(&self, node: &Cluster) {
        let mut present = BTreeMap::new();
        for member in node.snapshot().members {
            let values = member.state.iter_prefix("app/");
            present.extend(values.map(|(key, held)| ((member.id.clone(), key.to_owned()), held.value.to_string())));
        }
        let mirrored = self.0.lock().expect("no hook has panicked");
        assert_eq!(mirrored.len(), present.len());
        assert_eq!(*mirrored, present);
    }
}

fn write_many(node: &Cluster, prefix: &str) {
    (0..200).for_each(|number| _ = node.set(format!("{prefix}{number}"), number).expect("the write fits"));
}

#[test]
fn stalled_hook_gets_the_present_value_or_deletion_of_each_missed_key() {
    for writer in ["a", "b"] {
        let (mut sim, pods) = (Sim::new(1), Pods::default());
        let mirror = Mirror::start(&mut sim, &pods);
        let (node, writer) = (pods.node("a"), pods.node(writer));
        for key in ["app/same", "app/changed", "app/deleted", "app/back"] {
            writer.set(key, "old").unwrap();
        }
        sim.run_for(SECOND);
        node.set("app/stall", 1).unwrap();
        sim.run_for(SECOND);

        writer.set("app/changed", "new").unwrap();
        writer.delete("app/deleted").unwrap();
        writer.delete("app/back").unwrap();
        write_many(&writer, "app/");
        write_many(&writer, "other/");
        writer.set("app/back", "old").unwrap();
        sim.run_for(MINUTE);
        mirror.assert_equals(&node);
        assert!(node.stats().hooks.events_lost >= 300);

        writer.set("app/changed", "later").unwrap();
        sim.run_for(SECOND);
        mirror.assert_equals(&node);
    }
}

#[test]
fn stalled_hook_hears_that_the_keys_of_a_restarted_member_are_gone() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let mirror = Mirror::start(&mut sim, &pods);
    pods.node("b").set("app/former", 1).unwrap();
    sim.run_for(SECOND);
    pods.node("a").set("app/stall", 1).unwrap();

    sim.restart("b");
    sim.run_for(20 * SECOND);
    write_many(&pods.node("b"), "app/");
    sim.run_for(MINUTE);
    mirror.assert_equals(&pods.node("a"));
}

#[test]
fn hook_that_keeps_up_hears_each_change_once() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let mirror = Mirror::start(&mut sim, &pods);
    let node = pods.node("a");
    // A stall that the buffer can bridge loses no intermediate value.
    node.set("app/stall", 1).unwrap();
    (0..50).for_each(|number| _ = node.set("app/counter", number).unwrap());
    sim.run_for(MINUTE + SECOND);
    mirror.assert_equals(&node);
    let hooks = node.stats().hooks;
    assert_eq!((hooks.calls, hooks.events_lost), (51, 0));
}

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
