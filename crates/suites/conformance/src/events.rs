//! Subscriptions and the watch of live nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use tidings_driver::core::{Batch, Event, EventKind, Snapshot};
use tidings_driver::{Cluster, Lagged, Runtime, Subscription};

use crate::mode::run_alone;
use crate::wait::{soon, until};
use crate::{node, pair, sees, start, started};

/// A subscription's first event directly follows its snapshot, even while another thread writes keys.
pub async fn between_snapshot_and_events_there_is_no_gap<R: Runtime>() {
    const SUBSCRIPTIONS: usize = 500;
    run_alone();
    let cluster = started::<R>("a").await;
    let is_enough = Arc::new(AtomicBool::new(false));
    let writer = {
        let (cluster, is_enough) = (cluster.clone(), Arc::clone(&is_enough));
        thread::spawn(move || {
            let numbers = (1..=u64::MAX).take_while(|_| !is_enough.load(Ordering::Relaxed));
            let mut last = None;
            for number in numbers {
                cluster.set("n", number).expect("a short key");
                last = Some(number);
            }
            last
        })
    };
    for _ in 0..SUBSCRIPTIONS {
        let mut subscription = cluster.subscribe();
        let (sequence, number) = (subscription.snapshot().sequence, n_in(subscription.snapshot(), &cluster));
        let first = soon::<R, _>("the next write", subscription.next()).await.expect("running").expect("no lag");
        assert_eq!((first.sequence, n_of(&first)), (sequence + 1, number + 1));
    }
    is_enough.store(true, Ordering::Relaxed);
    let last = writer.join().expect("the writer writes").expect("it wrote something");
    assert_eq!(n_in(&cluster.snapshot(), &cluster), last);

    // Later events have no gaps either.
    let mut subscription = cluster.subscribe();
    for number in last + 1..=last + 100 {
        cluster.set("n", number).expect("a short key");
    }
    for (number, ahead) in (last + 1..=last + 100).zip(1..) {
        let event = subscription.try_next().expect("the event is already queued").expect("no lag");
        assert_eq!((event.sequence, n_of(&event)), (subscription.snapshot().sequence + ahead, number));
    }
}

/// Returns the node's own key `n` in `snapshot` as a number, or 0 if it is not set.
fn n_in<R: Runtime>(snapshot: &Snapshot, cluster: &Cluster<R>) -> u64 {
    let member = snapshot.members.iter().find(|member| member.id == cluster.id()).expect("self is a member");
    member.state.get("n").map_or(0, |value| value.parse().expect("a number"))
}

fn n_of(event: &Event) -> u64 {
    match &event.kind {
        EventKind::KeyChanged { new, .. } => new.value.parse().expect("a number"),
        other => panic!("expected a key change, got {other}"),
    }
}

/// A peer's key changes carry the old and the new value, and a prefix subscription gets only keys with that prefix.
pub async fn a_prefix_selects_key_changes<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let mut all = first.subscribe();
    let mut selected = first.subscribe_prefix("app/");
    for (key, value) in [("app/a", "1"), ("other", "2"), ("app/b", "3"), ("app", "4"), ("app/a", "5")] {
        second.set(key, value).expect("a short key");
        until::<R>("the change is seen", || crate::value_at(&first, &second, key).as_deref() == Some(value)).await;
    }
    let change = |key: &str, old: Option<&str>, new: &str| (key.to_owned(), old.map(str::to_owned), new.to_owned());
    let expected = [change("app/a", None, "1"), change("app/b", None, "3"), change("app/a", Some("1"), "5")];
    assert_eq!(changes(&mut selected, &second), expected);
    assert_eq!(changes(&mut all, &second).len(), 5);

    // A prefix does not filter other kinds of event.
    let third = start(node::<R>("third").seed(first.local_addr().to_string())).await;
    let joined = EventKind::NodeJoined { node: third.id().clone() };
    loop {
        let event = soon::<R, _>("the third joins", selected.next()).await.expect("running").expect("no lag");
        if event.kind == joined {
            break;
        }
    }
}

/// Drains `events` and returns the key changes of the node `of`, as key, old value and new value.
fn changes<R: Runtime>(events: &mut Subscription, of: &Cluster<R>) -> Vec<(String, Option<String>, String)> {
    let mut changes = Vec::new();
    while let Some(item) = events.try_next() {
        if let EventKind::KeyChanged { node, key, old, new } = item.expect("no lag").kind
            && node == of.id()
        {
            changes.push((key.to_string(), old.map(|old| old.value.to_string()), new.value.to_string()));
        }
    }
    changes
}

/// A subscriber that does not read loses the oldest events, learns how many, and blocks nobody.
pub async fn a_slow_subscriber_is_told_what_it_lost<R: Runtime>() {
    let cluster = start(node::<R>("a").event_buffer(8)).await;
    let mut slow = cluster.subscribe();
    let mut quick = cluster.subscribe();
    for number in 1..=20_u64 {
        cluster.set("n", number).expect("a short key");
        assert_eq!(n_of(&soon::<R, _>("the event", quick.next()).await.expect("running").expect("no lag")), number);
    }
    assert_eq!(slow.next().await, Some(Err(Lagged(12))));
    for number in 13..=20 {
        assert_eq!(n_of(&slow.next().await.expect("running").expect("no more lag")), number);
    }
    assert_eq!(slow.try_next(), None);
    let stats = cluster.stats().events;
    assert_eq!((stats.published, stats.lost, stats.keys_changed, stats.subscribers), (20, 12, 20, 2));

    for number in 21..=40_u64 {
        cluster.set("n", number).expect("a short key");
    }
    slow.resubscribe();
    assert_eq!(n_in(slow.snapshot(), &cluster), 40);
    assert_eq!(slow.try_next(), None, "the new snapshot covers all events");
    cluster.set("n", "41").expect("a short key");
    assert_eq!(n_of(&slow.next().await.expect("running").expect("a fresh start has no lag")), 41);

    // One write may cause more events than the node itself queues.
    let cluster = start(node::<R>("b").config(|config| config.limits.max_queued_events = 4)).await;
    let mut events = cluster.subscribe();
    let batch = (1..=10_u64).fold(Batch::new(), |batch, number| batch.set(format!("k{number}"), number));
    cluster.write(batch).expect("short keys");
    assert_eq!(events.try_next(), Some(Err(Lagged(6))));
    for _ in 0..4 {
        assert!(matches!(events.try_next(), Some(Ok(_))));
    }
    assert_eq!((events.try_next(), cluster.stats().events.lost), (None, 6));
}

/// The watch yields the current live set at once, then each change, and skips sets that are already outdated.
pub async fn the_watch_follows_the_live_nodes<R: Runtime>() {
    let first = started::<R>("first").await;
    let mut watch = first.watch_live_nodes();
    assert_eq!(watch.changed().await, Some(vec![first.id().clone()]));

    let second = start(node::<R>("second").seed(first.local_addr().to_string())).await;
    let both = soon::<R, _>("the second node appears", watch.changed()).await;
    assert_eq!(both, Some(vec![first.id().clone(), second.id().clone()]));

    until::<R>("the second node sees the first", || sees(&second, &first)).await;
    assert_eq!(second.leave().await.notified, 1);
    let alone = soon::<R, _>("the second node is gone", watch.changed()).await;
    assert_eq!(alone, Some(vec![first.id().clone()]));

    // A watch that is polled late yields only the current set.
    let mut late = first.watch_live_nodes();
    let third = start(node::<R>("third").seed(first.local_addr().to_string())).await;
    until::<R>("the third node appears", || sees(&first, &third)).await;
    assert_eq!(late.changed().await, Some(vec![first.id().clone(), third.id().clone()]));

    first.shutdown().await;
    while let Some(set) = soon::<R, _>("the watch ends", watch.changed()).await {
        assert!(!set.is_empty());
    }
}

/// An unread subscription does not delay a node's leave, and its events can still be read afterwards.
pub async fn unread_events_do_not_delay_leave<R: Runtime>() {
    let (first, second) = pair_with_patience::<R>().await;
    for ending in [&second, &first] {
        let (mut read_later, sequence) = (ending.subscribe(), ending.snapshot().sequence);
        for number in 1..=3_u64 {
            ending.set("n", number).expect("a short key");
        }
        soon::<R, _>("the node leaves", ending.leave()).await;
        for number in 1..=3 {
            let event = read_later.next().await.expect("kept").expect("no lag");
            assert_eq!((event.sequence, n_of(&event)), (sequence + number, number));
        }
        // Drain the remaining events, including those of the leave.
        while soon::<R, _>("the events end", read_later.next()).await.is_some() {}
    }
}

/// Starts two nodes that see each other and have a shutdown timeout of one hour.
async fn pair_with_patience<R: Runtime>() -> (Cluster<R>, Cluster<R>) {
    let hour = Duration::from_secs(3_600);
    let first = start(node::<R>("first").shutdown_timeout(hour)).await;
    let second = start(node::<R>("second").shutdown_timeout(hour).seed(first.local_addr())).await;
    until::<R>("both nodes see each other", || sees(&first, &second) && sees(&second, &first)).await;
    (first, second)
}
