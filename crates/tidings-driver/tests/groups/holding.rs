//! What a consumer gets when its backends, their agents or its own gossip fail.

use std::collections::BTreeSet;
use std::{env, fs, process};

use futures_lite::future::{block_on, poll_once};
use tidings_core::Liveness;
use tidings_driver::{Change, Changes, Group};

use super::firewall::Rule;
use super::world::{HOUR, SECOND, SIX, World, backends, names, serves};

fn holding(world: &World, consumer: &str) -> Group {
    backends(&world.node(consumer)).hold(HOUR)
}

fn proxy_of(names: &str) -> (World, Group) {
    let world = World::new(names);
    let group = holding(&world, "proxy");
    (world, group)
}

/// Ends all six agents, one each second.
fn end_all(world: &mut World, end: fn(&mut World, &str)) {
    for name in SIX.split(' ') {
        end(world, name);
        world.run(1);
    }
    world.run(20);
}

#[test]
fn consumer_without_gossip_keeps_all_backends() {
    for rule in [Rule::Drop, Rule::Reject, Rule::DropIncoming, Rule::DropOutgoing] {
        let (mut world, group) = proxy_of(SIX);
        let plain = backends(&world.node("proxy"));
        world.cut("proxy", rule);

        let mut short_seconds = 0;
        for _ in 0..120 {
            world.run(1);
            assert!(group.load().len() >= 2, "{rule:?}: {group:?}");
            short_seconds += u32::from(names(&group) != SIX);
        }
        assert!(short_seconds <= 6, "{rule:?}: the list dipped for {short_seconds} s");
        assert_eq!([names(&group), names(&plain)], [SIX, ""], "{rule:?}");
        assert_eq!([group.load().held().len(), world.node("proxy").held_members().len()], [6, 6]);

        world.firewall.heal();
        world.keeps(30, &group, SIX);
        assert_eq!(world.node("proxy").held_members(), []);
    }
}

#[test]
fn two_consumers_that_reach_only_each_other_keep_all_backends() {
    let (mut world, group) = proxy_of(SIX);
    world.start_with("second", |builder| builder);
    world.run(10);
    let second = holding(&world, "second");

    world.cut("proxy second", Rule::Drop);
    world.run(25);
    world.keeps(45, &group, SIX);
    world.keeps(45, &second, SIX);
    assert_eq!(group.load().held().len(), 6);
}

#[test]
fn consumer_that_is_a_backend_keeps_the_others() {
    for rule in [Rule::Drop, Rule::Reject] {
        let mut world = World::new(SIX);
        let group = holding(&world, "c");
        world.cut("c", rule);
        world.run(25);
        world.keeps(90, &group, SIX);
        assert_eq!(group.load().held().len(), 5);
    }
}

#[test]
fn backends_stay_while_all_agents_end_and_return_one_by_one() {
    for end in [World::leave, World::kill] {
        let (mut world, group) = proxy_of(SIX);
        end_all(&mut world, end);
        assert_eq!(group.load().held().len(), 6);
        world.keeps(90, &group, SIX);

        for name in ["a", "b", "c", "d"] {
            world.start(name);
            world.keeps(50, &group, SIX);
            assert_eq!(names(&holding(&world, "proxy")), SIX, "a new group has the same list");
        }
        world.keeps(9, &group, SIX);
        world.run(5);
        assert_eq!(names(&group), "a b c d");
    }
}

#[test]
fn hold_ends_a_minute_after_the_last_restart() {
    let (mut world, group) = proxy_of(SIX);
    end_all(&mut world, World::leave);

    world.start("a");
    let proxy = world.node("proxy");
    world.sim.run_until(10 * SECOND, || proxy.live_nodes().len() == 2);
    // Any change of a backend shifts the times at which the hold is reviewed.
    world.sim.run_for(SECOND / 2);
    world.set("a", "mode", "ready");

    world.keeps(59, &group, SIX);
    world.sim.run_for(SECOND / 2 + SECOND / 1_000);
    assert_eq!(names(&group), "a");
}

#[test]
fn returning_agent_stays_listed_until_its_keys_arrive() {
    let (mut world, group) = proxy_of(SIX);
    end_all(&mut world, World::leave);

    world.start_with("a", |builder| builder);
    world.keeps(2, &group, SIX);
    world.set("a", "service", "a");
    world.keeps(5, &group, SIX);

    world.start_with("b", |builder| builder);
    world.run(6);
    assert_eq!(names(&group), "a c d e f", "b has returned without its service");
}

#[test]
fn sole_backend_that_restarts_drained_goes_when_that_key_arrives() {
    for (mode, expected) in [("maintenance", ""), ("ready", "a")] {
        for delay in [0, 1] {
            let (mut world, group) = proxy_of("a");
            world.kill("a");
            world.start_with("a", |builder| builder);
            world.keeps(delay, &group, "a");

            world.set("a", "mode", mode);
            let proxy = world.node("proxy");
            world.sim.run_until(SECOND, || proxy.member("a").unwrap().get("mode").is_some());
            world.sim.run_for(SECOND / 10);
            world.keeps(1, &group, expected);
        }
    }
}

#[test]
fn new_name_ends_the_hold() {
    let (mut world, group) = proxy_of(SIX);
    end_all(&mut world, World::leave);
    world.start("new");
    world.run(2);
    assert_eq!(names(&group), "new");

    world.leave("new");
    world.keeps(5, &group, "new");
}

#[test]
fn single_ending_counts_as_soon_as_without_a_hold() {
    for end in [World::kill, World::vanish, World::leave] {
        let (mut world, group) = proxy_of(SIX);
        let plain = backends(&world.node("proxy"));
        end(&mut world, "c");
        world.sim.run_until(10 * SECOND, || plain.load().len() == 5);
        world.keeps(20, &group, "a b d e f");
    }
}

#[test]
fn survivors_beat_the_hold_although_the_consumer_is_isolated() {
    let (mut world, group) = proxy_of(SIX);
    for name in ["a", "b", "d", "f"] {
        world.vanish(name);
    }
    world.run(30);
    assert!(world.node("proxy").reachable_ratio() < 0.5);
    world.keeps(90, &group, "c e");

    world.cut("proxy", Rule::Drop);
    world.keeps(60, &group, "c e");
}

#[test]
fn withdrawal_counts_at_once_and_starts_no_hold() {
    let drain = |world: &World| world.set("b", "mode", "maintenance");
    let fail = |world: &World| drop(world.node("b").delete("service"));
    for withdraw in [drain, fail] {
        let (mut world, group) = proxy_of("a b");
        world.kill("a");
        world.run(10);
        withdraw(&world);
        world.run(1);
        world.keeps(5, &group, "");
        assert_eq!(names(&holding(&world, "proxy")), "", "a new group has the same list");

        world.leave("b");
        world.keeps(5, &group, "");
        assert_eq!(names(&holding(&world, "proxy")), "");
    }
}

#[test]
fn backend_that_withdraws_just_before_it_leaves_is_not_held() {
    let (mut world, group) = proxy_of("a b");
    world.leave("a");
    world.run(1);
    world.node("b").delete("service").expect("the node runs");
    world.leave("b");
    world.run(1);
    world.keeps(5, &group, "");
}

#[test]
fn draining_an_unrelated_host_does_not_end_a_hold() {
    let (mut world, group) = proxy_of(SIX);
    world.start_with("other", |builder| builder);
    end_all(&mut world, World::leave);
    world.set("other", "mode", "maintenance");
    world.keeps(5, &group, SIX);
    assert_eq!(names(&holding(&world, "proxy")), SIX);
}

#[test]
fn rolling_deploy_never_lists_a_former_member_beside_a_live_one() {
    for (old, end) in [(SIX, World::leave as fn(&mut World, &str)), (SIX, World::kill), ("a", World::leave)] {
        let (mut world, group) = proxy_of(old);
        for name in old.split(' ') {
            end(&mut world, name);
            world.start(&format!("new-{name}"));
            for _ in 0..300 {
                world.sim.run_for(SECOND / 100);
                let list = group.load();
                assert!(!list.is_empty() && [0, list.len()].contains(&list.held().len()), "{list:?}");
            }
        }
        world.run(10);
        assert!(group.load().iter().all(|member| member.name().starts_with("new-")), "{group:?}");
    }
}

#[test]
fn link_that_flaps_does_not_shrink_the_hold() {
    let (mut world, group) = proxy_of(SIX);
    end_all(&mut world, World::leave);
    world.run(120);
    for _ in 0..6 {
        world.start("a");
        world.keeps(10, &group, SIX);
        world.kill("a");
        world.keeps(70, &group, SIX);
    }
}

#[test]
fn backend_that_died_during_the_cut_goes_when_gossip_returns() {
    let (mut world, group) = proxy_of(SIX);
    world.cut("proxy", Rule::Drop);
    world.run(30);
    world.kill("f");
    world.keeps(10, &group, SIX);
    world.firewall.heal();
    world.run(30);
    assert_eq!(names(&group), "a b c d e");
}

/// No event tells of a farewell that arrives after the verdict.
#[test]
fn backend_that_left_during_the_cut_is_not_held_beside_a_consumer_that_serves() {
    let ends = [(World::leave as fn(&mut World, &str), Liveness::Left, "a"), (World::vanish, Liveness::Dead, "a b c")];
    for (end, liveness, expected) in ends {
        let mut world = World::new("a b c");
        let (node, group) = (world.node("a"), holding(&world, "a"));
        world.cut("a", Rule::Drop);
        world.run(20);
        end(&mut world, "b");
        world.vanish("c");
        world.keeps(5, &group, "a b c");

        // Only the proxy answers, and it serves nothing.
        world.firewall.heal();
        world.cut("b c", Rule::Drop);
        world.sim.run_until(20 * SECOND, || {
            node.member("proxy").unwrap().is_live() && node.member("b").unwrap().liveness == liveness
        });
        world.run(1);
        world.keeps(3, &group, expected);
        assert_eq!(names(&holding(&world, "a")), expected, "a new group has the same list");
    }
}

#[test]
fn hold_ends_with_its_time_or_when_the_member_is_forgotten() {
    let (mut world, group) = proxy_of("a b old");
    let proxy = world.node("proxy");
    let brief = backends(&proxy).hold(30 * SECOND);
    world.leave("old");
    world.run(70);
    world.leave("a");
    world.run(4);
    world.leave("b");

    world.run(1);
    world.keeps(24, &brief, "a b");
    world.run(2);
    world.keeps(2, &brief, "b");
    world.run(2);
    assert_eq!([names(&brief), names(&group)], ["", "a b"]);

    for (name, rest) in [("b", "a"), ("a", "")] {
        proxy.forget(&proxy.member(name).expect("it is listed").id).expect("it has left");
        world.run(1);
        world.keeps(3, &group, rest);
    }
}

#[test]
fn sole_backend_is_held_even_if_it_was_killed() {
    let (mut world, group) = proxy_of("a");
    world.kill("a");
    world.keeps(90, &group, "a");
    assert!(!group.load()[0].is_live());
}

#[test]
fn consumer_that_serves_holds_only_two_or_more_others() {
    for (all, others, expected) in [("a b", "b", "a"), ("a b c", "b c", "a b c")] {
        let mut world = World::new(all);
        let group = holding(&world, "a");
        others.split(' ').for_each(|name| world.vanish(name));
        world.run(20);
        world.keeps(20, &group, expected);
    }
}

#[test]
fn consumer_that_has_withdrawn_holds_a_sole_backend_that_ends_again() {
    let mut world = World::new("a b");
    let group = holding(&world, "a");
    world.kill("b");
    world.run(10);
    world.start("b");
    world.run(5);

    world.set("a", "mode", "maintenance");
    world.run(5);
    world.kill("b");
    world.keeps(90, &group, "b");
}

#[test]
fn empty_list_is_inconclusive_after_a_restart_without_gossip() {
    let folder = env::temp_dir().join(format!("tidings-holding-{}", process::id()));
    fs::create_dir_all(&folder).expect("a temporary folder");
    let mut world = World::new(SIX);
    world.start_with("consumer", |builder| builder.remember_members(folder.join("members")));
    world.run(45);

    world.vanish("consumer");
    world.start_with("consumer", |builder| builder.remember_members(folder.join("members")));
    let consumer = world.node("consumer");
    let [group, brief] = [HOUR, 30 * SECOND].map(|limit| backends(&consumer).hold(limit));
    let nobody = consumer.group(|_| false).hold(HOUR);
    world.run(29);
    assert!(brief.load().is_inconclusive());
    world.run(3);
    assert_eq!([&group, &brief, &nobody].map(|group| group.load().is_inconclusive()), [true, false, true]);

    world.firewall.heal();
    world.sim.run_until(HOUR, || !nobody.load().is_inconclusive());
    assert_eq!(names(&group), SIX);
    fs::remove_dir_all(folder).expect("the folder exists");
}

fn read(changes: &mut Changes, pool: &mut BTreeSet<String>) -> usize {
    let mut count = 0;
    while let Some(Some(change)) = block_on(poll_once(changes.next())) {
        count += 1;
        match change {
            Change::Added(new) => assert!(pool.insert(new.name().to_owned())),
            Change::Updated { new, .. } => assert!(pool.contains(new.name())),
            Change::Removed(old) => assert!(pool.remove(old.name())),
        }
    }
    count
}

#[test]
fn stream_that_holds_keeps_its_pool_however_seldom_it_is_read() {
    let mut world = World::new(SIX);
    let mut changes = world.node("proxy").changes(serves).hold(HOUR).keys(["service"]);
    let mut pool = BTreeSet::new();
    assert_eq!(read(&mut changes, &mut pool), 6);

    world.set("a", "mode", "maintenance");
    world.run(2);
    world.cut("proxy", Rule::Drop);
    world.run(60);
    assert_eq!((read(&mut changes, &mut pool), pool.len()), (1, 5));

    world.set("b", "service", "moved");
    world.set("c", "load", "9");
    world.firewall.heal();
    world.run(30);
    assert_eq!((read(&mut changes, &mut pool), pool.len()), (1, 5));

    world.leave("proxy");
    assert_eq!(block_on(poll_once(changes.next())), Some(None));
}
