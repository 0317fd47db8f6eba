//! Work follows the change: counts of wake-ups and of calls of a condition.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};

use super::world::{HOUR, SIX, World, serves};

#[derive(Default)]
struct Counter(AtomicUsize);

impl Counter {
    fn take(&self) -> usize {
        self.0.swap(0, Ordering::SeqCst)
    }
}

impl Wake for Counter {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

/// A future that has begun to wait.
struct Waiting<'a> {
    future: Pin<Box<dyn Future<Output = ()> + 'a>>,
    wakes: Arc<Counter>,
}

impl<'a> Waiting<'a> {
    fn new(future: impl Future + 'a) -> Waiting<'a> {
        let mut waiting = Waiting { future: Box::pin(async { drop(future.await) }), wakes: Arc::default() };
        assert!(!waiting.is_done());
        waiting
    }

    fn is_done(&mut self) -> bool {
        self.future.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&self.wakes)))).is_ready()
    }
}

#[test]
fn write_runs_the_condition_once_or_not_at_all() {
    let mut world = World::new(SIX);
    let calls = [(); 2].map(|()| Arc::<Counter>::default());
    let [_any_key, one_key] = calls.clone().map(|calls| {
        world.node("proxy").group(move |member| {
            calls.wake_by_ref();
            serves(member)
        })
    });
    let _one_key = one_key.keys(["service"]).ignore_other_keys();
    let take = || calls.each_ref().map(|calls| calls.take());
    take();

    for (key, expected) in [("load", [1, 0]), ("service", [1, 1])] {
        world.set("c", key, "new");
        world.run(3);
        assert_eq!(take(), expected, "{key}");
    }
}

#[test]
fn watches_and_waits_sleep_through_other_writes() {
    let mut world = World::new("a b");
    let proxy = world.node("proxy");
    let mut key = proxy.watch_key("leader");
    let mut live = proxy.watch_live_nodes();
    let mut waits = [
        Waiting::new(async { (key.changed().await, key.changed().await) }),
        Waiting::new(async { (live.changed().await, live.changed().await) }),
        Waiting::new(proxy.wait_for_key(None, "leader", HOUR)),
        Waiting::new(proxy.wait_for_key("b", "load", HOUR)),
        Waiting::new(proxy.wait_for_members(4, HOUR)),
        Waiting::new(proxy.wait_until_replicated(proxy.version() + 2, HOUR)),
    ];

    world.set("a", "load", "1");
    world.set("proxy", "load", "1");
    world.run(5);
    assert_eq!(waits.each_ref().map(|wait| wait.wakes.take()), [0; 6]);

    world.set("proxy", "leader", "me");
    world.set("b", "load", "1");
    world.start("c");
    world.run(5);
    assert_eq!(waits.each_mut().map(|wait| (wait.wakes.take(), wait.is_done())), [(1, true); 6]);
}

#[test]
fn waits_for_copies_do_not_wake_each_other() {
    let mut world = World::new("a b");
    let proxy = world.node("proxy");
    let version = proxy.set("position", 1).expect("the node runs");
    let mut waits = [(version, 3), (version + 1, 1), (version, 2), (version, 1)]
        .map(|(version, count)| Waiting::new(proxy.wait_for_copies(version, count, HOUR)));

    world.sim.run_until(HOUR, || proxy.copies(version) == 2);
    let outcomes = waits.each_mut().map(|wait| (wait.wakes.take(), wait.is_done()));
    assert_eq!(outcomes, [(0, false), (0, false), (1, true), (1, true)]);
}
