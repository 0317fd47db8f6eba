//! Many keys of one node, and what another node holds and tells of them, against a plain map.

use std::collections::BTreeMap;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};
use tidings_core::{Batch, Config, Dialect, EventKind, Lifetime, Node, NodeId, NodeState, SetError};

use crate::world::World;

mod net;
#[allow(dead_code, reason = "no packet is repeated here")]
mod world;

/// So many that the sorted entries need several layers.
const KEYS: u32 = 400;

type Map = BTreeMap<String, String>;

fn map(state: &NodeState) -> Map {
    state.iter().map(|(key, value)| (key.to_owned(), value.value.to_string())).collect()
}

fn copy(holder: &Node, owner: &NodeId) -> Map {
    holder.node_state(owner).map(|state| map(state)).unwrap_or_default()
}

fn two_nodes(dialect: Dialect, change: impl Fn(&mut Config) + 'static) -> World {
    let mut world = World::new(2, 1, move |index, generation| {
        let mut config = world::config(index, generation, 2);
        config.dialect = Some(dialect);
        change(&mut config);
        config
    });
    world.run(Duration::from_secs(5)).expect("no violation");
    let snapshot = world.nodes[0].snapshot(world.now);
    assert!(snapshot.get(world.nodes[1].id()).is_some_and(|other| other.settings.is_some()), "it says how it is set");
    world
}

/// Takes what a node tells of keys into `known`, and holds each change against what was told before.
fn follow(world: &mut World, index: usize, owner: &NodeId, known: &mut Map) {
    for event in std::mem::take(&mut world.events[index]) {
        let EventKind::KeyChanged { node, key, old, new, .. } = event.kind else { continue };
        if node != *owner {
            continue;
        }
        let readable = |value: &tidings_core::VersionedValue| value.is_readable().then(|| value.value.to_string());
        let (old, new) = (old.as_ref().and_then(readable), readable(&new));
        assert_eq!(old.as_ref(), known.get(&*key), "{key}: what it was");
        assert_ne!(old, new, "{key}: nothing has changed");
        match new {
            Some(value) => known.insert(key.to_string(), value),
            None => known.remove(&*key),
        };
    }
}

#[test]
fn hundreds_of_keys_replicate_intact() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        let mut world = two_nodes(dialect, |_| ());
        let owner = world.nodes[0].id().clone();
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let (mut written, mut told, mut told_there) = (Map::new(), Map::new(), Map::new());
        for step in 0..1_600 {
            let key = format!("key{:03}", rng.next_u32() % KEYS);
            if rng.next_u32() % 4 == 0 {
                let was_there = world.nodes[0].delete(world.now, &key).expect("a valid key").is_some();
                assert_eq!(was_there, written.remove(&key).is_some());
            } else {
                let value = format!("{}", rng.next_u32() % 5);
                world.nodes[0].set(world.now, &key, &value, Lifetime::Forever).expect("a valid key");
                written.insert(key, value);
            }
            world.collect(0);
            if step % 400 == 0 {
                world.run(Duration::from_secs(1)).expect("no violation");
            }
        }
        assert!(written.len() > 200);
        world.run(Duration::from_secs(10)).expect("no violation");
        let own = world.nodes[0].node_state(&owner).expect("its own").clone();
        assert_eq!((map(&own), own.len()), (written.clone(), written.len()), "{dialect}");
        assert_eq!(copy(&world.nodes[1], &owner), written, "{dialect}");
        for number in 0..KEYS {
            let key = format!("key{number:03}");
            assert_eq!(own.get(&key), written.get(&key).map(String::as_str));
        }
        let of_prefix: Vec<&str> = own.iter_prefix("key12").map(|(key, _)| key).collect();
        let expected: Vec<&String> = written.keys().filter(|key| key.starts_with("key12")).collect();
        assert_eq!(of_prefix, expected);
        follow(&mut world, 0, &owner, &mut told);
        follow(&mut world, 1, &owner, &mut told_there);
        assert_eq!((&told, &told_there), (&written, &written), "{dialect}: what the events say");

        // New versions alone are nothing that a user could see.
        assert_eq!(world.nodes[0].republish(world.now), written.len());
        world.run(Duration::from_secs(5)).expect("no violation");
        follow(&mut world, 0, &owner, &mut told);
        follow(&mut world, 1, &owner, &mut told_there);
        let held = world.nodes[1].node_state(&owner).expect("a copy");
        assert!(map(held) == written && held.max_version() > own.max_version(), "{dialect}");
    }
}

/// Who was away for longer than tombstones are kept has missed deletions that nobody can tell it of any more.
#[test]
fn long_absent_node_drops_keys_deleted_meanwhile() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        let mut world = two_nodes(dialect, |config| config.marked_for_deletion_grace_period = Duration::from_secs(10));
        let owner = world.nodes[0].id().clone();
        for number in 0..40 {
            world.nodes[0].set(world.now, &format!("k{number}"), "v", Lifetime::Forever).expect("a valid key");
        }
        world.run(Duration::from_secs(5)).expect("no violation");
        assert_eq!(copy(&world.nodes[1], &owner).len(), 40, "{dialect}");

        // Nothing arrives for half a minute.
        for number in 0..40 {
            if number % 2 == 0 {
                world.nodes[0].delete(world.now, &format!("k{number}")).expect("a valid key");
            }
        }
        for _ in 0..300 {
            world.advance(Duration::from_millis(100));
            while !world.packets.is_empty() {
                world.lose(0);
            }
        }
        world.nodes[0].set(world.now, "later", "v", Lifetime::Forever).expect("a valid key");
        let own = world.nodes[0].node_state(&owner).expect("its own");
        assert_eq!((own.entries(), own.len()), (21, 21), "{dialect}: the tombstones are gone");
        let expected = map(own);
        world.run(Duration::from_secs(30)).expect("no violation");
        assert_eq!(copy(&world.nodes[1], &owner), expected, "{dialect}");
    }
}

#[test]
fn multi_key_write_is_atomic() {
    let mut world = two_nodes(Dialect::Tidings, |_| ());
    let owner = world.nodes[0].id().clone();
    assert!(Batch::new().is_empty());
    let batch = Batch::new().set("a", 1).set("b", 2);
    assert!(!batch.is_empty() && batch.len() == 2);
    let version = world.nodes[0].write(world.now, &batch).expect("valid keys");
    let refused = Batch::new().set("a", 3).if_version("b", version + 9).set("b", 4);
    assert!(matches!(world.nodes[0].write(world.now, &refused), Err(SetError::VersionMismatch { .. })));
    world.collect(0);
    world.run(Duration::from_secs(5)).expect("no violation");
    let expected: Map = [("a", "1"), ("b", "2")].map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    assert_eq!(copy(&world.nodes[1], &owner), expected);
}
