//! What a group lists.

use std::sync::{Arc, OnceLock};

use futures_lite::future::{block_on, poll_once};
use tidings_core::Member;
use tidings_driver::Group;

use super::world::{HOUR, SIX, World, backends, names, serves};

#[test]
fn group_follows_joins_writes_restarts_and_endings() {
    let mut world = World::new("b d");
    let group = world.node("proxy").group(serves);
    let first = group.load();

    world.start("a");
    world.set("b", "service", "moved");
    world.kill("d");
    world.start_with("d", |builder| builder.key_value("service", "restarted"));
    world.run(10);
    let list = group.load();
    assert_eq!(list.iter().filter_map(|member| member.get("service")).collect::<Vec<_>>(), ["a", "moved", "restarted"]);
    assert_eq!((list.get("b"), list.get("proxy")), (Some(&list[1]), None));

    world.set("a", "mode", "maintenance");
    world.leave("b");
    world.kill("d");
    world.run(10);
    assert_eq!(names(&group), "");
    assert_eq!((first.len(), first[0].get("service")), (2, Some("b")), "a list never changes");
}

#[test]
fn load_shows_own_writes_at_once_and_keeps_the_last_list() {
    let mut world = World::new("a");
    let group = backends(&world.node("proxy"));
    world.set("proxy", "service", "too");
    assert_eq!(names(&group), "a proxy");

    world.leave("proxy");
    assert_eq!(names(&group), "a");
    assert!(matches!(block_on(poll_once(group.changed(&group.load()))), Some(None)));
}

#[test]
fn only_chosen_keys_end_a_wait_for_a_new_list() {
    let mut world = World::new("a");
    let group = world.node("proxy").group(serves).keys(["service"]).key_prefix("tag.");
    for (key, is_new) in [("load", false), ("service", true), ("tag.zone", true), ("mode", true)] {
        let seen = group.load();
        world.set("a", key, "maintenance");
        world.run(2);
        assert_eq!(block_on(poll_once(group.changed(&seen))).is_some(), is_new, "{key}");
    }
}

#[test]
fn group_is_complete_when_a_wait_returns() {
    let mut world = World::new(SIX);
    for name in ["one", "two", "three"] {
        world.start_with(name, |builder| builder);
        let node = world.node(name);
        let group = backends(&node);
        let listed =
            world.sim.block_on(HOUR, async move { node.wait_until_synced(HOUR).await.map(|()| names(&group)) });
        assert_eq!(listed.as_deref(), Ok(SIX));
    }
}

#[test]
fn group_places_keys_as_a_snapshot_does() {
    let mut world = World::new(SIX);
    for (name, zone) in SIX.split(' ').zip(["x", "x", "y", "yy", "zzz"]) {
        world.set(name, "zone", zone);
    }
    world.run(3);
    let snapshot = world.node("proxy").snapshot();
    let list = world.node("proxy").group(serves).load();

    let weight = |member: &Member| member.get("zone").and_then(|zone| zone.len().try_into().ok()).unwrap_or(0);
    let ids = |owners: Vec<&Member>| owners.into_iter().map(|member| member.id.clone()).collect::<Vec<_>>();
    for number in 0..200 {
        let key = format!("user:{number}");
        let count = number % 8;
        assert_eq!(ids(list.owners(&key, count)), ids(snapshot.owners_where(&key, 6, serves))[..count.min(6)]);
        assert_eq!(ids(list.owners_weighted(&key, count, weight)), ids(snapshot.owners_weighted(&key, count, weight)));
        assert_eq!(
            ids(list.owners_distinct(&key, count, "zone", weight)),
            ids(snapshot.owners_distinct(&key, count, "zone", weight))
        );
    }
}

#[test]
fn long_list_takes_a_new_value_at_any_position() {
    let all = Vec::from_iter((10..44).map(|number| number.to_string()));
    let mut world = World::new(&all.join(" "));
    let group = world.node("proxy").group(serves);
    let first = group.load();
    for name in ["10", "41", "42", "43"] {
        world.set(name, "load", name);
    }
    world.run(3);

    let list = group.load();
    assert_eq!(Vec::from_iter(list.iter().rev().filter_map(|member| member.get("load"))), ["43", "42", "41", "10"]);
    assert!(first.iter().all(|member| member.get("load").is_none()));
    assert!(all.iter().enumerate().all(|(at, name)| list[at].name() == name && list.get(name) == list.iter().nth(at)));
    for (front, back) in [(0, 0), (1, 1), (2, 5), (31, 2), (33, 0), (40, 0)] {
        let (mut iter, mut expected) = (list.iter(), all.iter().map(String::as_str));
        let ends = [iter.next(), iter.nth(front), iter.nth_back(back)].map(|member| member.map(Member::name));
        assert_eq!(ends, [expected.next(), expected.nth(front), expected.nth_back(back)]);
        assert!(iter.len() == expected.len() && iter.map(Member::name).eq(expected));
    }

    let snapshot = world.node("proxy").snapshot();
    let names = |owners: Vec<&Member>| Vec::from_iter(owners.into_iter().map(|owner| owner.name().to_owned()));
    assert_eq!(names(list.owners("key", 34)), names(snapshot.owners_where("key", 34, serves)));
}

#[test]
fn condition_may_load_its_own_group() {
    let mut world = World::new("a");
    let slot = Arc::new(OnceLock::<Group>::new());
    let own = Arc::downgrade(&slot);
    let group = slot.get_or_init(|| {
        world.node("proxy").group(move |member| {
            let listed = own.upgrade().and_then(|slot| slot.get().map(Group::load));
            serves(member) && listed.is_none_or(|list| list.len() < 10)
        })
    });

    world.set("proxy", "service", "too");
    assert_eq!(names(group), "a proxy");
    world.start("b");
    world.run(3);
    assert_eq!(names(group), "a b proxy");
}

#[test]
fn readers_catch_up_when_the_core_drops_events() {
    let mut world = World::new("");
    world.start_with("small", |builder| builder.config(|config| config.limits.max_queued_events = 16));
    let node = world.node("small");
    let group = backends(&node);

    let mut batch = tidings_core::Batch::new().set("service", "first");
    for number in 0..100 {
        batch = batch.set(format!("z{number}"), "v");
    }
    node.write(batch).expect("the node runs");
    assert!(node.stats().events.published < 100);
    assert_eq!(names(&group), "small");
}
