//! `Snapshot::owners`: the test vectors, the balance of keys, and which keys move.

use std::collections::BTreeMap;

use serde_json::Value;
use tidings_core::internal::{Candidates, Carriers};
use tidings_core::{Address, Config, Instant, Lifetime, Liveness, Member, Node, NodeId, Snapshot};

const KEYS: usize = 100_000;

/// Returns a snapshot in which exactly these members are live.
fn cluster(names: impl IntoIterator<Item = impl Into<String>>) -> Snapshot {
    let id = |name: String| NodeId::new(name, 1, Address::new("127.0.0.1", 7000));
    let node = Node::new(Config::new(id("observer".into())), Carriers::PLAIN_TCP, Instant::ZERO, [1; 32])
        .expect("the config is valid");
    let mut snapshot = node.snapshot(Instant::ZERO);
    let template = snapshot.members.remove(0);
    for name in names {
        let mut member = template.clone();
        member.id = id(name.into());
        snapshot.members.push(member);
    }
    snapshot.members.sort_by(|a, b| a.id.cmp(&b.id));
    snapshot
}

/// Replaces the member's key-values with this zone.
fn put_in_zone(member: &mut Member, zone: &str) {
    let mut node = Node::new(Config::new(member.id.clone()), Carriers::PLAIN_TCP, Instant::ZERO, [1; 32])
        .expect("the config is valid");
    node.set(Instant::ZERO, "zone", zone, Lifetime::Forever).expect("the value is short");
    member.state = node.snapshot(Instant::ZERO).members.remove(0).state;
}

fn in_three_zones() -> Snapshot {
    let mut snapshot = numbered(6);
    for (member, zone) in snapshot.members.iter_mut().zip(["a", "b", "c"].repeat(2)) {
        put_in_zone(member, zone);
    }
    snapshot
}

fn numbered(count: usize) -> Snapshot {
    cluster((0..count).map(|number| format!("node-{number}")))
}

fn keys(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("user:{number}"))
}

fn names(members: Vec<&Member>) -> Vec<&str> {
    members.into_iter().map(Member::name).collect()
}

#[test]
fn placement_matches_the_test_vectors() {
    let vectors: Value = serde_json::from_str(include_str!("../../../proto/placement.json")).unwrap();
    let vectors = vectors.as_array().unwrap();
    assert!(vectors.len() >= 30);
    for vector in vectors {
        let (key, weights) = (vector["key"].as_str().unwrap(), vector["weights"].as_object().unwrap());
        let mut snapshot = cluster(weights.keys());
        for member in &mut snapshot.members {
            if let Some(zone) = vector["zones"][member.name()].as_str() {
                put_in_zone(member, zone);
            }
        }
        let weight = |member: &Member| u32::try_from(weights[member.name()].as_u64().unwrap()).unwrap();
        assert_eq!(Value::from(names(snapshot.owners(key, usize::MAX))), vector["owners"], "{vector}");
        let weighted = names(snapshot.owners_weighted(key, usize::MAX, weight));
        assert_eq!(Value::from(weighted), vector["weighted_owners"], "{vector}");
        let distinct = names(snapshot.owners_distinct(key, usize::MAX, "zone", |_| 1));
        assert_eq!(Value::from(distinct), vector["distinct_owners"], "{vector}");
        let both = names(snapshot.owners_distinct(key, usize::MAX, "zone", weight));
        assert_eq!(Value::from(both), vector["distinct_weighted_owners"], "{vector}");

        let candidates = || Candidates(snapshot.live().map(|member| (member.name().as_bytes(), member)));
        for count in [0, 1, 2, 3, 4, usize::MAX] {
            let first = |field: &str| Value::from_iter(vector[field].as_array().unwrap().iter().take(count).cloned());
            let spread = names(candidates().owners_spread(key.as_bytes(), count, "zone", |_| 1));
            assert_eq!(Value::from(spread), first("spread_owners"), "{vector}");
            let both = names(candidates().owners_spread(key.as_bytes(), count, "zone", weight));
            assert_eq!(Value::from(both), first("spread_weighted_owners"), "{vector}");
        }
    }
}

#[test]
fn new_member_takes_its_share_and_moves_nothing_else() {
    let (before, after) = (numbered(20), numbered(21));
    let mut moved_from = BTreeMap::<&str, usize>::new();
    for key in keys(KEYS) {
        let (old, new) = (before.owners(&key, 1)[0].name(), after.owners(&key, 1)[0].name());
        if old != new {
            assert_eq!(new, "node-20", "{key} moved from {old}");
            *moved_from.entry(old).or_default() += 1;
        }
    }
    // Both bounds are four standard deviations.
    let moved: usize = moved_from.values().sum();
    assert!(moved.abs_diff(KEYS / 21) < 270, "{moved} keys moved");
    assert!(moved_from.len() == 20 && moved_from.values().all(|keys| keys.abs_diff(238) < 62), "{moved_from:?}");
}

#[test]
fn key_shares_follow_weights_with_minimal_movement() {
    const KEYS: usize = 20_000;
    let snapshot = cluster(["1", "2", "3", "4"]);
    let weight = |member: &Member| member.name().parse::<u32>().unwrap();
    let raised = |member: &Member| if member.name() == "2" { 5 } else { weight(member) };
    let mut shares = [0_usize; 5];
    for key in keys(KEYS) {
        let owner = snapshot.owners_weighted(&key, 1, weight)[0];
        shares[weight(owner) as usize] += 1;
        assert!([owner.name(), "2"].contains(&snapshot.owners_weighted(&key, 1, raised)[0].name()), "{key}");
    }
    assert!(shares.iter().enumerate().all(|(weight, keys)| keys.abs_diff(weight * KEYS / 10) < 280), "{shares:?}");
}

#[test]
fn owner_order_is_stable_across_counts_filters_and_equal_weights() {
    let snapshot = numbered(12);
    let is_odd = |name: &str| name.ends_with(['1', '3', '5', '7', '9']);
    for key in keys(200) {
        let all = names(snapshot.owners(&key, usize::MAX));
        assert_eq!(all.len(), 12);
        for count in [0, 1, 3, 12] {
            assert_eq!(names(snapshot.owners(&key, count)), all[..count]);
            assert_eq!(names(snapshot.owners_weighted(&key, count, |_| u32::MAX)), all[..count]);
        }
        let odd: Vec<&str> = all.into_iter().filter(|name| is_odd(name)).take(3).collect();
        assert_eq!(names(snapshot.owners_where(&key, 3, |member| is_odd(member.name()))), odd);
        assert_eq!(names(snapshot.owners_weighted(&key, 3, |member| is_odd(member.name()).into())), odd);
    }
}

#[test]
fn placement_includes_suspects_but_not_dead_or_left_members() {
    let mut snapshot = cluster(["dead", "left", "suspect"]);
    for (member, liveness) in snapshot.members.iter_mut().zip([Liveness::Dead, Liveness::Left, Liveness::Suspect]) {
        member.liveness = liveness;
    }
    assert_eq!(names(snapshot.owners("key", 3)), ["suspect"]);
    assert_eq!(names(snapshot.owners_weighted("key", 3, |_| 1)), ["suspect"]);
    assert!(snapshot.owners_where("key", 3, |_| false).is_empty());
}

#[test]
fn distinct_owners_share_no_zone_and_keep_the_primary() {
    let snapshot = in_three_zones();
    for key in keys(1_000) {
        let owners = snapshot.owners_distinct(&key, 2, "zone", |_| 1);
        assert_ne!(owners[0].get("zone"), owners[1].get("zone"), "{key}");
        assert_eq!(owners[..1], snapshot.owners(&key, 1));
        let more = snapshot.owners_distinct(&key, 5, "zone", |_| 1);
        assert!(more.len() == 3 && more[..2] == owners, "{key}");
    }
}

#[test]
fn lost_zone_moves_only_its_own_copies() {
    let before = in_three_zones();
    let mut after = before.clone();
    after.members.retain(|member| member.get("zone") != Some("a"));
    for key in keys(1_000) {
        let owners = after.owners_distinct(&key, 2, "zone", |_| 1);
        assert_eq!(owners.len(), 2);
        for former in before.owners_distinct(&key, 2, "zone", |_| 1) {
            assert!(former.get("zone") == Some("a") || owners.contains(&former), "{key}");
        }
    }
}

#[test]
#[cfg(feature = "json")]
fn member_decodes_json_values() {
    let mut member = numbered(1).members.remove(0);
    put_in_zone(&mut member, "[1, 2]");
    assert_eq!(member.get_json("zone"), Ok(Some([1, 2])));
    assert_eq!(member.get_json::<u32>("weight"), Ok(None));
    assert_eq!(member.get_json::<u32>("zone").unwrap_err().key, "zone");
}
