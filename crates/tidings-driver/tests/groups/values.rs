//! A list shows the current value of every key, whichever keys its group has chosen.

use futures_lite::future::{block_on, poll_once};
use tidings_core::Member;
use tidings_driver::{Group, MemberList};
use tidings_sim::runtime::Cluster;

use super::world::{HOUR, SIX, World, serves};

/// Returns groups that have chosen neither `weight` nor `zone`.
fn choosy(node: &Cluster) -> [Group; 4] {
    let named = node.group(serves).keys(["service", "mode"]);
    let ignoring = named.clone().ignore_other_keys();
    [named, ignoring.clone().hold(HOUR), ignoring, node.group(serves).key_prefix("service")]
}

fn placed(list: &MemberList) -> Vec<String> {
    let weight = |member: &Member| member.get("weight").map_or(1, |weight| weight.parse().expect("a number"));
    let owners = |key: String| [list.owners_weighted(&key, 1, weight), list.owners_distinct(&key, 2, "zone", weight)];
    (0..100).flat_map(|key| owners(key.to_string())).flatten().map(|owner| owner.name().to_owned()).collect()
}

#[test]
fn all_nodes_agree_on_owners_after_a_change_of_weight_or_zone() {
    let mut world = World::new("a b c");
    let groups = Vec::from_iter(["a", "b", "proxy"].into_iter().flat_map(|name| choosy(&world.node(name))));
    let mut before = placed(&groups[0].load());

    for (name, key, value) in [("a", "weight", "4"), ("a", "zone", "x"), ("b", "zone", "y"), ("b", "zone", "x")] {
        world.set(name, key, value);
        world.run(5);
        let expected = placed(&world.node("c").group(serves).load());
        assert!(expected != before, "{key} moves keys");
        assert!(groups.iter().all(|group| placed(&group.load()) == expected), "{key} of {name}");
        before = expected;
    }
}

#[test]
fn other_keys_show_at_once_and_wake_nobody() {
    let mut world = World::new("a b");
    for (value, group) in choosy(&world.node("a")).iter().enumerate() {
        let (value, seen) = (value.to_string(), group.load());
        world.set("a", "load", &value);
        assert_eq!(group.load()[0].get("load"), Some(&*value));

        world.set("b", "load", &value);
        let (node, key) = (world.node("a"), value.clone());
        let has_arrived = move |it: &tidings_core::Snapshot| it.with_value("load", &key).count() == 2;
        world.sim.block_on(HOUR, async move { node.wait_for(has_arrived, HOUR).await }).expect("it arrives");
        let list = group.load();
        assert_eq!(list[1].get("load"), Some(&*value));
        assert!(seen.iter().all(|member| member.get("load") != Some(&*value)), "a list never changes");
        assert!(!list.is_same(&seen) && list.is_same(&group.load()));
        assert!(block_on(poll_once(group.changed(&seen))).is_none());

        world.set("a", "service", &value);
        assert!(block_on(poll_once(group.changed(&list))).is_some());
    }
}

#[test]
fn list_never_shows_a_member_that_fails_the_condition() {
    let mut world = World::new(SIX);
    let groups = choosy(&world.node("proxy"));
    let are_sound = || groups.iter().all(|group| group.load().iter().all(serves));

    world.set("a", "load", "0");
    world.set("a", "mode", "maintenance");
    world.set("a", "load", "1");
    world.sim.run_until(HOUR, || {
        assert!(are_sound());
        groups.iter().all(|group| group.load().len() == 5)
    });
}

#[test]
fn write_while_the_condition_runs_is_not_lost() {
    let world = World::new("a");
    let node = world.node("a");
    let writer = node.clone();
    let group = node.group(move |member| {
        if member.name() == "a" && member.get("service") == Some("moved") {
            writer.set("load", "late").expect("the node runs");
        }
        serves(member)
    });
    let group = group.keys(["service"]).ignore_other_keys();

    world.set("a", "service", "moved");
    assert_eq!(group.load()[0].get("load"), Some("late"));
}

#[test]
fn group_that_nobody_reads_catches_up_after_many_writes() {
    let mut world = World::new("a b c");
    let groups = choosy(&world.node("a"));
    world.set("c", "load", "early");
    world.run(3);

    // More changes of writer than the node remembers.
    for turn in 0..300 {
        for name in ["a", "b"] {
            world.set(name, "load", &turn.to_string());
        }
        world.sim.run_for(HOUR / 30_000);
    }
    world.run(3);
    for list in groups.iter().map(Group::load) {
        assert_eq!(Vec::from_iter(list.iter().filter_map(|member| member.get("load"))), ["299", "299", "early"]);
    }
}
