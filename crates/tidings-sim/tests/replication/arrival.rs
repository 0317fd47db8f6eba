//! Every value that `set` accepts reaches all members, including one that can dial but cannot be dialled.

use tidings_core::{Config, Dialect, Instant, Lifetime, NodeId};
use tidings_sim::{LinkConfig, World, address};

/// Creates three nodes with a `max_payload_size` of `payload`. The last is behind a firewall, and cannot be dialled.
fn world(dialect: Dialect, seed: u64, payload: usize) -> World {
    let mut world = World::new(seed, LinkConfig::default());
    for index in 0..3 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.seeds = vec![address(0), address(1)];
        config.max_payload_size = payload;
        config.dialect = Some(dialect);
        world.add(config).expect("a valid config");
    }
    world.route(address(2), &[]);
    world
}

/// Sets the key `k` to the longest value that the node accepts, and returns its length.
fn set_longest(world: &mut World, index: usize, payload: usize) -> usize {
    let is_set = |world: &mut World, len: usize| {
        matches!(world.set(index, "k", &"v".repeat(len), Lifetime::Forever), Some(Ok(_)))
    };
    // Binary search: the node accepts every length up to a limit, and none above it.
    let (mut accepted, mut refused) = (0, payload);
    while refused - accepted > 1 {
        let middle = usize::midpoint(accepted, refused);
        *if is_set(world, middle) { &mut accepted } else { &mut refused } = middle;
    }
    assert!(is_set(world, accepted));
    accepted
}

#[test]
fn undiallable_member_receives_the_longest_value_and_later_writes() {
    for (seed, payload) in [(1, 65_507), (2, 65_507), (3, 4_096), (4, 700)] {
        let mut world = world(Dialect::Aiocluster, seed, payload);
        world.run_until(Instant::from_secs(10));
        let longest = set_longest(&mut world, 0, payload);
        assert!(longest > payload / 2, "{longest} of {payload}");
        world.set(0, "later", "news", Lifetime::Forever);
        world.run_until(Instant::from_secs(60));
        let owner = world.node(0).expect("a running node").id().clone();
        for reader in [1, 2] {
            let state = world.node(reader).and_then(|node| node.node_state(&owner));
            let len = |key| state.and_then(|state| state.get(key)).map(|value| value.len());
            assert_eq!((len("k"), len("later")), (Some(longest), Some(4)), "{payload} bytes, node {reader}");
        }
    }
}

#[test]
fn values_replicate_between_two_undiallable_members() {
    // Two nodes that cannot be dialled communicate only through the third, which relays in its SynAck.
    let mut world = world(Dialect::Aiocluster, 7, 65_507);
    world.route(address(1), &[]);
    world.run_until(Instant::from_secs(10));
    let longest = set_longest(&mut world, 1, 65_507);
    world.run_until(Instant::from_secs(90));
    let owner = world.node(1).expect("a running node").id().clone();
    let state = world.node(2).and_then(|node| node.node_state(&owner));
    assert_eq!(state.and_then(|state| state.get("k")).map(|value| value.len()), Some(longest));
}

#[test]
fn undiallable_members_writes_reach_the_others() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut world = world(dialect, 9, 65_507);
        world.run_until(Instant::from_secs(10));
        for value in ["1", "2", "3"] {
            world.set(2, "k", value, Lifetime::Forever);
            world.run_until(world.now() + std::time::Duration::from_secs(20));
            let owner = world.node(2).expect("a running node").id().clone();
            let shown = |reader| world.node(reader)?.node_state(&owner)?.get("k").map(str::to_string);
            assert_eq!([shown(0), shown(1)], [Some(value.to_string()), Some(value.to_string())], "{dialect:?}");
        }
    }
}

/// Exchanges leave room for both the member table and key-values, even with a small packet limit.
#[test]
fn many_keys_replicate_quickly_with_small_packets() {
    let mut world = World::new(8, LinkConfig::default());
    for index in 0..5 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        config.seeds = vec![address(0)];
        config.max_payload_size = 8_192;
        config.dialect = Some(Dialect::Tidings);
        world.add(config).expect("a valid config");
        for key in 0..100 {
            let is_set = world.set(index, &format!("key{key}"), &"v".repeat(160), Lifetime::Forever);
            assert!(matches!(is_set, Some(Ok(_))));
        }
    }
    world.run_until(Instant::from_secs(20));
    let owner = world.node(4).expect("a running node").id().clone();
    for reader in 0..4 {
        let state = world.node(reader).and_then(|node| node.node_state(&owner));
        assert_eq!(state.map(|state| state.max_version()), Some(100), "node {reader}");
    }
}

/// Rounds take a minute here, so only pushed updates can deliver the write in time.
#[test]
fn a_write_reaches_every_member_without_waiting_for_a_round() {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..30 {
        let mut config = Config::new(NodeId::new(format!("node{index}"), 1, address(index)));
        (config.seeds, config.dialect) = (vec![address(0)], Some(Dialect::Tidings));
        config.gossip_interval *= 60;
        world.add(config).expect("a valid config");
    }
    for writer in 0..20 {
        let written_at = 1_500 + 7 * writer as u64;
        world.run_until(Instant::from_secs(written_at));
        world.set(writer, "k", "v", Lifetime::Forever);
        world.run_until(Instant::from_secs(written_at + 2));
        let owner = world.node(writer).expect("a running node").id();
        let lacks = |reader: &usize| world.node(*reader).and_then(|node| node.node_state(owner)?.get("k")).is_none();
        assert_eq!((0..30).filter(lacks).collect::<Vec<_>>(), [0; 0], "the write of node {writer}");
    }
}
