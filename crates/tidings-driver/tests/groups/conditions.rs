//! When a condition runs.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use futures_lite::future::{block_on, poll_once};
use tidings_driver::core::internal::shared_map::WRITE_PREFIX;

use super::world::{World, names};

#[test]
fn shared_write_changes_a_member_only_for_those_who_name_its_key() {
    let mut world = World::new("");
    world.start_with("writer", |builder| builder.shared_map(true));
    world.run(30);
    let [proxy, writer] = ["proxy", "writer"].map(|name| world.node(name));
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let group = writer.group(move |_| counted.fetch_add(1, Ordering::SeqCst) < usize::MAX);

    let mut streams = [proxy.changes(|_| true), proxy.changes(|_| true).key_prefix(WRITE_PREFIX)];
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
