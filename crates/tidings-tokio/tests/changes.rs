//! `Cluster::changes`, in virtual time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use tidings_sim::Random;
use tidings_sim::runtime::{Builder, Cluster, Sim};
use tidings_tokio::{Change, Changes, Lifetime, Member, StartError};

const SETTLE: Duration = Duration::from_secs(30);

/// Simulated hosts with one node each. The first is the seed.
struct Hosts {
    sim: Sim,
    nodes: Rc<RefCell<BTreeMap<&'static str, Cluster>>>,
}

impl Hosts {
    fn start(seed: u64, names: &[&'static str], configure: fn(Builder) -> Builder) -> Hosts {
        let mut hosts = Hosts { sim: Sim::new(seed), nodes: Rc::default() };
        for &name in names {
            let (nodes, seed) = (Rc::clone(&hosts.nodes), format!("{}:7000", names[0]));
            hosts.sim.host(name, move || {
                let builder = Cluster::builder(name).listen(format!("{name}:7000")).seed(seed.as_str());
                let nodes = Rc::clone(&nodes);
                async move {
                    let node = configure(builder).start().await?;
                    nodes.borrow_mut().insert(name, node);
                    pending::<Result<(), StartError>>().await
                }
            });
        }
        hosts.sim.run_for(SETTLE);
        hosts
    }

    fn node(&self, name: &str) -> Cluster {
        self.nodes.borrow()[name].clone()
    }

    fn set(&self, name: &str, key: &str, value: &str) {
        self.node(name).set(key, value).expect("the node runs");
    }

    /// Lets the cluster settle, and describes the changes that are then waiting.
    fn read(&mut self, changes: &mut Changes) -> Vec<String> {
        self.sim.run_for(SETTLE);
        let address = |member: &Member| member.get("address").unwrap_or("-").to_owned();
        let describe = |change| match change {
            Change::Added(new) => format!("added {} {}", new.name(), address(&new)),
            Change::Updated { old, new } => format!("updated {} {} to {}", new.name(), address(&old), address(&new)),
            Change::Removed(old) => format!("removed {} {}", old.name(), address(&old)),
        };
        waiting(changes).map(describe).collect()
    }
}

fn waiting(changes: &mut Changes) -> impl Iterator<Item = Change> {
    std::iter::from_fn(|| block_on(poll_once(changes.next())).flatten())
}

fn has_address(member: &Member) -> bool {
    member.get("address").is_some()
}

#[test]
fn change_stream_starts_with_current_members_and_follows_condition() {
    let mut hosts = Hosts::start(1, &["a", "b", "c"], |builder| builder);
    hosts.set("a", "address", "1");
    hosts.set("b", "address", "2");
    hosts.sim.run_for(SETTLE);
    let mut changes = hosts.node("a").changes(has_address);
    assert_eq!(hosts.read(&mut changes), ["added a 1", "added b 2"]);

    hosts.set("c", "address", "3");
    hosts.set("b", "address", "4");
    assert_eq!(hosts.read(&mut changes), ["updated b 2 to 4", "added c 3"]);
    hosts.set("b", "other", "key");
    assert_eq!(hosts.read(&mut changes), ["updated b 4 to 4"]);
    hosts.node("b").delete("address").unwrap();
    hosts.sim.crash("c");
    assert_eq!(hosts.read(&mut changes), ["removed b 4", "removed c 3"]);

    hosts.node("b").set_with("address", "5", Lifetime::For(SETTLE + SETTLE / 2)).unwrap();
    assert_eq!(hosts.read(&mut changes), ["added b 5"]);
    assert_eq!(hosts.read(&mut changes), ["removed b 5"]);
}

#[test]
fn panic_in_the_condition_reaches_the_reader_and_spares_the_node() {
    let mut hosts = Hosts::start(1, &["a", "b"], |builder| builder);
    let mut changes = hosts.node("a").changes(|member| member.get("address").is_some_and(|_| panic!("no address")));
    assert_eq!(hosts.read(&mut changes), [""; 0]);
    hosts.set("b", "address", "1");
    hosts.sim.run_for(SETTLE);

    let panic = catch_unwind(AssertUnwindSafe(|| waiting(&mut changes).count())).unwrap_err();
    assert_eq!(panic.downcast_ref(), Some(&"no address"));
    drop(changes);

    let mut changes = hosts.node("a").changes(has_address);
    hosts.set("b", "address", "2");
    assert_eq!(hosts.read(&mut changes), ["added b 2"]);
}

#[test]
fn key_filter_limits_updates_but_not_the_condition() {
    let mut hosts = Hosts::start(2, &["a", "b"], |builder| builder.key_value("status", "starting"));
    let is_ready = |member: &Member| member.get("status") == Some("ready");
    let mut changes = hosts.node("a").changes(is_ready).keys(["address"]).key_prefix("shard/");
    assert_eq!(hosts.read(&mut changes), [""; 0]);
    hosts.set("b", "status", "ready");
    assert_eq!(hosts.read(&mut changes), ["added b -"]);
    hosts.set("b", "load", "0.7");
    hosts.set("b", "address2", "x");
    assert_eq!(hosts.read(&mut changes), [""; 0]);
    hosts.set("b", "address", "1");
    assert_eq!(hosts.read(&mut changes), ["updated b - to 1"]);
    hosts.set("b", "shard/7", "");
    assert_eq!(hosts.read(&mut changes), ["updated b 1 to 1"]);
    hosts.set("b", "status", "draining");
    assert_eq!(hosts.read(&mut changes), ["removed b 1"]);
}

#[test]
fn a_key_that_is_ignored_does_not_wake_the_reader() {
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    let mut hosts = Hosts::start(8, &["a", "b"], |builder| builder.key_value("address", "1"));
    let mut changes = hosts.node("a").changes(has_address).keys(["address"]).ignore_other_keys().key_prefix("shard/");
    assert_eq!(hosts.read(&mut changes).len(), 2);
    for (key, expected_wakes) in [("load", 0), ("address", 1), ("address2", 0), ("shard/7", 1)] {
        let wakes = Arc::new(Wakes(AtomicUsize::new(0)));
        let waker = Waker::from(Arc::clone(&wakes));
        assert!(pin!(changes.next()).poll(&mut Context::from_waker(&waker)).is_pending());
        hosts.set("b", key, "2");
        assert_eq!(hosts.read(&mut changes).len(), expected_wakes, "{key}");
        assert_eq!(wakes.0.load(Ordering::Relaxed), expected_wakes, "{key}");
    }
    hosts.sim.crash("b");
    assert_eq!(hosts.read(&mut changes), ["removed b 2"]);
}

#[test]
fn identical_restart_is_a_removal_and_an_addition() {
    let configurations: [fn(Builder) -> Builder; 2] = [|builder| builder, |builder| builder.generation(7)];
    for configure in configurations {
        let mut hosts = Hosts::start(3, &["a", "b"], configure);
        let mut changes = hosts.node("a").changes(|member| member.name() == "b");
        assert_eq!(hosts.read(&mut changes), ["added b -"]);
        hosts.sim.crash("b");
        hosts.sim.restart("b");
        assert_eq!(hosts.read(&mut changes), ["removed b -", "added b -"]);
    }
}

#[test]
fn address_change_is_reported_as_an_update() {
    let hosts = Hosts::start(4, &["a"], |builder| builder);
    let mut changes = hosts.node("a").changes(|_| true).keys(["address"]);
    assert_eq!(waiting(&mut changes).count(), 1);
    let id = hosts.node("a").set_advertise_addr("elsewhere:7000").unwrap();
    let moved: Vec<Change> = waiting(&mut changes).collect();
    assert!(matches!(&moved[..], [Change::Updated { old, new }] if old.id != id && new.id == id), "{moved:?}");
}

#[test]
fn a_slow_reader_gets_the_last_state_and_loses_no_events() {
    let mut hosts = Hosts::start(5, &["a"], |builder| builder.event_buffer(4).key_value("address", "first"));
    let mut changes = hosts.node("a").changes(has_address);
    assert_eq!(hosts.read(&mut changes), ["added a first"]);
    (1..=1000).for_each(|number| hosts.set("a", "address", &number.to_string()));
    assert_eq!(hosts.read(&mut changes), ["updated a first to 1000"]);
    assert_eq!(hosts.node("a").stats().events.lost, 0);
}

#[test]
fn reader_wakes_on_member_departure_and_node_shutdown() {
    let mut hosts = Hosts::start(6, &["a", "b"], |builder| builder);
    let (a, b) = (hosts.node("a"), hosts.node("b"));
    let mut changes = a.changes(|member| member.name() == "b");
    assert_eq!(hosts.read(&mut changes), ["added b -"]);
    let seen = Rc::new(RefCell::new(Vec::new()));
    let (reader, log) = (RefCell::new(Some(changes)), Rc::clone(&seen));
    hosts.sim.host("reader", move || {
        let (mut changes, log) = (reader.take().expect("the host starts once"), Rc::clone(&log));
        async move {
            while let Some(change) = changes.next().await {
                log.borrow_mut().push(if matches!(change, Change::Removed(_)) { "removed" } else { "other" });
            }
            log.borrow_mut().push("end");
            pending::<Result<(), StartError>>().await
        }
    });
    hosts.sim.run_for(SETTLE);
    hosts.sim.block_on(SETTLE, async move { b.leave().await });
    hosts.sim.run_until(SETTLE, || *seen.borrow() == ["removed"]);
    hosts.sim.crash("a");
    hosts.sim.run_until(SETTLE, || *seen.borrow() == ["removed", "end"]);
    assert_eq!(block_on(poll_once(a.changes(|_| true).next())), Some(None));
}

#[test]
fn changes_add_up_to_the_snapshot_under_random_faults() {
    const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
    let summary = |member: &Member| (member.id.clone(), member.get("address").map(str::to_owned));
    let mut hosts = Hosts::start(7, &NAMES, |builder| builder.key_value("address", "0"));
    let (mut random, observer) = (Random::from_seed(7), hosts.node("a"));
    let mut changes = observer.changes(has_address).keys(["address"]);
    let (mut mirror, mut removals) = (BTreeMap::new(), 0);
    hosts.sim.set_loss(0.1);
    for step in 0..300 {
        let name = NAMES[1 + random.index(4)];
        match random.index(8) {
            0 => {
                hosts.sim.crash(name);
                hosts.sim.restart(name);
            }
            1 => hosts.sim.partition([name], NAMES.into_iter().filter(|other| *other != name)),
            2 | 3 => hosts.sim.heal(),
            4 => drop(hosts.node(name).delete("address")),
            _ => hosts.set(name, "address", &step.to_string()),
        }
        hosts.sim.run_for(Duration::from_millis(100 + random.index(2_000) as u64));
        for change in waiting(&mut changes) {
            let name = change.member().name().to_owned();
            match change {
                Change::Added(new) => assert_eq!(mirror.insert(name, summary(&new)), None),
                Change::Updated { old, new } => assert_eq!(mirror.insert(name, summary(&new)), Some(summary(&old))),
                Change::Removed(old) => {
                    assert_eq!(mirror.remove(&name), Some(summary(&old)));
                    removals += 1;
                }
            }
        }
        let expected: Vec<_> = observer.snapshot().with_key("address").map(summary).collect();
        assert_eq!(mirror.values().cloned().collect::<Vec<_>>(), expected, "step {step}");
    }
    assert!(removals > 20, "{removals}");
}
