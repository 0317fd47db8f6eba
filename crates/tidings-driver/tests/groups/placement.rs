//! What a server learns from a `Placement`.

use tidings_core::{Liveness, Member};
use tidings_driver::{Group, Placement};

use super::firewall::Rule;
use super::world::{HOUR, SIX, World, backends};

fn weight(member: &Member) -> u32 {
    member.get("weight").map_or(1, |weight| weight.parse().expect("a number"))
}

/// Returns the placement without options, with weights, and with zones.
fn placements(group: &Group) -> [Placement; 3] {
    let plain = group.load().placement(2);
    [plain.clone(), plain.clone().weighted(weight), plain.distinct("zone")]
}

#[test]
fn only_a_listed_server_that_is_no_owner_may_drop_a_key() {
    let mut world = World::new("a b c d");
    for (name, zone, weight) in [("a", "x", "3"), ("b", "x", "1"), ("c", "y", "1"), ("d", "y", "0")] {
        world.set(name, "zone", zone);
        world.set(name, "weight", weight);
    }
    world.run(3);

    for name in ["a", "d", "proxy"] {
        let group = backends(&world.node(name));
        let list = group.load();
        for key in (0..50).map(|key| key.to_string()) {
            let expected = [
                list.owners(&key, 2),
                list.owners_weighted(&key, 2, weight),
                list.owners_distinct(&key, 2, "zone", |_| 1),
            ];
            for (placement, mut owners) in placements(&group).iter().zip(expected) {
                assert_eq!(placement.owners(&key), owners);
                let is_mine = owners.extract_if(.., |owner| owner.name() == name).count() == 1;
                let handover = placement.handover(&key).expect("the key has owners");
                assert_eq!((handover.recipients, placement.is_mine(&key)), (owners, is_mine));
                assert_eq!(handover.may_drop, !is_mine && name != "proxy");
            }
        }
    }
}

#[test]
fn spread_fills_up_where_distinct_is_refused() {
    let mut world = World::new("a b c");
    ["a", "b"].into_iter().for_each(|name| world.set(name, "zone", "x"));
    world.run(3);
    let group = backends(&world.node("proxy"));
    let refusal = |placement: Placement| placement.try_owners("key").expect_err("too few owners").to_string();

    let in_one_zone = group.load().placement(2).spread("zone");
    assert!(in_one_zone.try_owners("key").is_ok_and(|owners| owners.len() == 2));
    assert_eq!(
        refusal(group.load().placement(2).distinct("zone")),
        r#"too few owners: 1 of 2; start servers with other values of "zone", or place keys with `spread`"#
    );
    assert_eq!(
        refusal(group.load().placement(4).spread("zone")),
        "too few owners: 3 of 4; start more servers, or restore this node's gossip with them"
    );
    assert_eq!(
        refusal(group.load().placement(2).spread("zone").weighted(|member| (member.name() == "c").into())),
        "too few owners: 1 of 2; give more servers a weight above 0"
    );

    world.set("c", "zone", "y");
    world.run(3);
    let (spread, distinct) = (group.load().placement(2).spread("zone"), group.load().placement(2).distinct("zone"));
    assert!(!spread.has_same_owners(&in_one_zone) && !spread.has_same_owners(&distinct));
    for key in (0..50).map(|key| key.to_string()) {
        assert_eq!(spread.try_owners(&key), Ok(distinct.owners(&key)));
    }
}

#[test]
fn key_without_an_owner_has_no_handover() {
    let world = World::new("a");
    let group = backends(&world.node("a"));
    let alone = group.load().placement(2);
    assert!(alone.handover("key").is_some_and(|it| it.recipients.is_empty() && !it.may_drop));

    let unowned = [alone.clone().weighted(|_| 0), alone.distinct("zone"), group.load().placement(0)];
    world.set("a", "mode", "maintenance");
    for placement in unowned.into_iter().chain([group.load().placement(2)]) {
        assert!(placement.handover("key").is_none() && !placement.is_mine("key"), "{placement:?}");
    }
}

#[test]
fn owners_change_with_processes_weights_and_zones_only() {
    let mut world = World::new(SIX);
    let group = backends(&world.node("proxy"));
    let mut check = |expected: [bool; 3], act: &dyn Fn(&mut World)| {
        let (list, before) = (group.load(), placements(&group));
        act(&mut world);
        assert!(!group.load().is_same(&list));
        let after = placements(&group);
        assert_eq!([0, 1, 2].map(|rule| after[rule].has_same_owners(&before[rule])), expected, "{after:?}");
    };
    let set = |key: &'static str, value: &'static str| {
        move |world: &mut World| {
            world.set("a", key, value);
            world.run(3);
        }
    };

    check([true; 3], &set("load", "7"));
    check([true; 3], &set("service", "moved"));
    check([true, false, true], &set("weight", "4"));
    check([true, true, false], &set("zone", "x"));
    check([false; 3], &set("mode", "maintenance"));
    check([false; 3], &|world| {
        world.kill("b");
        world.start("b");
        world.run(10);
        assert!(group.load().get("b").is_some());
    });
    check([true; 3], &|world| {
        world.cut("c", Rule::Drop);
        world.sim.run_until(HOUR, || group.load().iter().any(|member| member.liveness == Liveness::Suspect));
    });
    assert!(!group.load().placement(2).has_same_owners(&group.load().placement(3)));
}
