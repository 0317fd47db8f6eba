//! An owner with many keys: how fast it releases them to aiocluster peers, and what it keeps in memory.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tidings_core::{Instant, Lifetime, Node};

use self::python_peer::{PythonPeer, events, ours, pass};

#[allow(dead_code, reason = "the tests of aiocluster's defects need more of it")]
#[path = "aiocluster_defects/python_peer.rs"]
mod python_peer;

fn keys(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("key{number:04}"))
}

fn set_keys(owner: &mut Node, now: Instant, count: usize, value: &str) {
    for key in keys(count) {
        owner.set(now, &key, value, Lifetime::Forever).expect("it is within the limits");
    }
}

/// The peer dials the owner until nothing more comes. Returns how many of the owner's keys it then holds.
fn fetch(peer: &mut PythonPeer, now: Instant, owner: &mut Node) -> usize {
    let ends = (0..10).any(|_| peer.dials(now, owner).news_of(owner.id()).is_none());
    assert!(ends, "the owner keeps sending");
    peer.replica(owner.id()).keys.len()
}

#[test]
fn python_peer_may_lead_slowest_by_half_a_packet() {
    let now = Instant::ZERO;
    let mut owner = ours("owner", |config| config.max_payload_size = 21_000);
    let (mut slow, mut fast) = (PythonPeer::new("slow"), PythonPeer::new("fast"));
    slow.dials(now, &mut owner);
    set_keys(&mut owner, now, 30, &"v".repeat(1_000));
    assert_eq!(fetch(&mut fast, now, &mut owner), 10, "half a packet holds ten of these values");
    assert_eq!(fetch(&mut slow, now, &mut owner), 20);
    assert_eq!(fetch(&mut fast, now, &mut owner), 30);
}

#[test]
fn owner_awaits_a_stale_python_peer_for_thirty_rounds() {
    let mut now = Instant::ZERO;
    let mut owner = ours("owner", |_| ());
    let round = owner.config().gossip_interval;
    let (mut distant, mut relay) = (PythonPeer::new("distant"), PythonPeer::new("relay"));
    distant.dials(now, &mut owner);
    // From here on, the owner hears of the distant peer only from the relay.
    for _ in 0..30 {
        pass(&mut now, &mut owner, round);
        distant.dials_python(&mut relay);
        relay.dials(now, &mut owner);
    }
    set_keys(&mut owner, now, 310, "v");
    assert_eq!(fetch(&mut relay, now, &mut owner), 300, "the distant peer still counts, and holds nothing");
    pass(&mut now, &mut owner, Duration::from_millis(1));
    assert!(owner.is_live(&distant.id));
    assert_eq!(fetch(&mut relay, now, &mut owner), 310);
}

#[test]
fn a_value_is_freed_once_it_is_overwritten_or_deleted() {
    const COUNT: usize = 200;
    let now = Instant::ZERO;
    let mut owner = ours("owner", |_| ());
    let watch = |owner: &Node| -> Vec<Weak<str>> {
        keys(COUNT).map(|key| Arc::downgrade(&owner.get(&key).expect("it is set"))).collect()
    };
    let in_memory = |values: &[Weak<str>]| values.iter().filter(|value| value.strong_count() > 0).count();
    set_keys(&mut owner, now, COUNT, "first");
    let first = watch(&owner);
    assert_eq!(in_memory(&first), COUNT);

    set_keys(&mut owner, now, COUNT, "second");
    // Unread events hold the old values.
    events(&mut owner);
    assert_eq!(in_memory(&first), 0);

    let second = watch(&owner);
    for key in keys(COUNT) {
        owner.delete(now, &key).expect("it is not reserved");
    }
    events(&mut owner);
    assert_eq!(in_memory(&second), 0);
}
