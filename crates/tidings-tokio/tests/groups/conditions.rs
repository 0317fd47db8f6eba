//! When a condition runs, and on which thread.

use std::collections::HashSet;
use std::error::Error;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use futures_lite::future::{block_on, poll_once};
use tidings_driver::Runtime;
use tidings_tokio::network::MemoryNetwork;
use tidings_tokio::{Cluster, SharedMap, Tokio};
use tokio::time::timeout;

use super::world::{World, names};

const PATIENCE: Duration = Duration::from_secs(30);

fn with_full_pool(test: impl Future<Output = Result<(), Box<dyn Error>>>) -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build()?;
    let (_release, gate) = mpsc::channel::<()>();
    runtime.spawn_blocking(move || gate.recv());
    runtime.block_on(async { timeout(PATIENCE, test).await? })
}

#[test]
fn one_thread_keeps_groups_current_while_the_pool_is_full() -> Result<(), Box<dyn Error>> {
    with_full_pool(async {
        let network = MemoryNetwork::new();
        let one = Cluster::builder("one").network(network.host("one")).start().await?;
        let threads = Arc::new(Mutex::new(HashSet::new()));
        let seen = Arc::clone(&threads);
        let group = one.group(move |member| {
            seen.lock().expect("no holder panics").insert(thread::current().id());
            member.name() == "two"
        });

        let two = Cluster::builder("two").network(network.host("two")).seed(one.local_addr()).start().await?;
        for key in ["a", "b", "c"] {
            two.set(key, "set")?;
            one.wait_for_key("two", key, 2 * PATIENCE).await?;
            assert_eq!(group.load()[0].get(key), Some("set"));
        }
        assert_eq!(threads.lock().expect("no holder panics").len(), 2, "this thread, and one of the node");
        Ok(())
    })
}

#[test]
fn names_resolve_while_the_pool_is_full() -> Result<(), Box<dyn Error>> {
    with_full_pool(async {
        assert_ne!(Tokio::resolve("localhost", 7000).await?, []);
        Ok(())
    })
}

#[test]
fn shared_write_changes_a_member_only_for_those_who_name_its_key() {
    let mut world = World::new("");
    world.start_with("writer", |builder| builder.shared_map(true));
    world.run(30);
    let [proxy, writer] = ["proxy", "writer"].map(|name| world.node(name));
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let group = writer.group(move |_| counted.fetch_add(1, Ordering::SeqCst) < usize::MAX);

    let mut streams = [proxy.changes(|_| true), proxy.changes(|_| true).key_prefix(SharedMap::WRITE_PREFIX)];
    let mut count_items =
        || streams.each_mut().map(|changes| std::iter::from_fn(|| block_on(poll_once(changes.next()))?).count());
    assert_eq!(count_items(), [2, 2]);
    calls.store(0, Ordering::SeqCst);

    writer.shared_map().expect("it has a map").set("flag", "on").expect("the map is open");
    assert_eq!(names(&group), "proxy writer");
    world.run(3);
    assert_eq!((calls.load(Ordering::SeqCst), count_items()), (0, [0, 1]));
}

#[test]
fn refresh_follows_what_else_the_condition_reads() {
    let mut world = World::new("a b");
    let wanted = Arc::new(Mutex::new("a"));
    let read = Arc::clone(&wanted);
    let group = world.node("proxy").group(move |member| member.name() == *read.try_lock().expect("it is unlocked"));

    for name in ["proxy", "b"] {
        let mut wanted = wanted.lock().expect("no holder panics");
        let former = std::mem::replace(&mut *wanted, name);
        group.refresh();
        assert_eq!(names(&group), former, "the caller may hold the condition's lock");
        drop(wanted);
        world.run(1);
        assert_eq!(names(&group), name);
    }
}
