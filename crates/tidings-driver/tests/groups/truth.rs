//! Ordinary days, on which a hold must not bring dead addresses back, and hosts with several members.

use std::net::SocketAddr;
use std::time::Duration;
use std::{env, fs, process};

use tidings_driver::network::Network;
use tidings_driver::{Group, internal};

use super::firewall::Rule;
use super::world::{HOUR, SECOND, SIX, World, backends, names};

const ENDINGS: [fn(&mut World, &str); 2] = [World::leave, World::kill];

fn holding(world: &World, consumer: &str) -> Group {
    backends(&world.node(consumer)).hold(HOUR)
}

/// Starts a backend on the host of the proxy.
fn start_worker(world: &mut World, name: &str, port: u16) {
    let host = world.firewall.host("proxy");
    let address = SocketAddr::new(host.local_addr().ip(), port);
    world.start_with(name, |builder| builder.network(host).listen(address).key_value("service", name));
}

#[test]
fn restarts_of_the_survivor_do_not_undo_a_scale_down() {
    for (end, pause) in ENDINGS.into_iter().flat_map(|end| [(end, 10), (end, 40)]) {
        let mut world = World::new("a b c");
        let group = holding(&world, "proxy");
        end(&mut world, "b");
        end(&mut world, "c");
        world.run(pause);

        for _ in 0..6 {
            end(&mut world, "a");
            world.keeps(4, &group, "a");
            world.start("a");
            world.keeps(8, &group, "a");
            assert_eq!(names(&holding(&world, "proxy")), "a", "a new group has the same list");
        }
    }
}

#[test]
fn survivor_that_returns_without_its_service_does_not_undo_a_scale_down() {
    let mut world = World::new("a b");
    let group = holding(&world, "proxy");
    world.leave("b");
    world.run(10);
    world.leave("a");
    world.start_with("a", |builder| builder);
    world.run(5);
    world.keeps(20, &group, "");
}

#[test]
fn earlier_endings_are_held_once_all_have_been_away_for_ten_seconds() {
    let mut world = World::new("a b");
    let group = holding(&world, "proxy");
    world.leave("b");
    world.run(20);
    world.leave("a");
    world.keeps(9, &group, "a");
    world.run(2);
    world.keeps(70, &group, "a b");
}

#[test]
fn survivor_lists_only_itself_while_it_reaches_the_cluster() {
    for end in ENDINGS {
        let mut world = World::new("a b c");
        ["x", "y"].into_iter().for_each(|name| world.start_with(name, |builder| builder));
        world.run(10);
        let group = holding(&world, "a");
        end(&mut world, "b");
        end(&mut world, "c");
        world.run(6);
        world.keeps(70, &group, "a");

        world.cut("a", Rule::Drop);
        world.keeps(30, &group, "a");
    }
}

#[test]
fn isolated_survivor_lists_only_itself_once_another_host_answers() {
    let mut world = World::new("a b c");
    let group = holding(&world, "a");
    world.kill("b");
    world.kill("c");
    world.run(8);
    world.keeps(70, &group, "a");
    assert_eq!(names(&holding(&world, "a")), "a", "a new group has the same list");
}

#[test]
fn new_group_infers_that_this_node_has_withdrawn() {
    let mut world = World::new("a b");
    world.leave("b");
    world.run(10);
    world.set("a", "mode", "maintenance");
    world.run(1);
    assert_eq!(names(&holding(&world, "a")), "");
}

#[test]
fn restarted_node_misses_only_the_dead_that_it_held() {
    for (killed, is_in_doubt) in [("b c d e f", false), (SIX, true)] {
        let folder = env::temp_dir().join(format!("tidings-truth-{}", process::id()));
        fs::create_dir_all(&folder).expect("a temporary folder");
        let mut world = World::new(SIX);
        let start = |world: &mut World| {
            world.start_with("consumer", |builder| builder.remember_members(folder.join("members")));
            let group = holding(world, "consumer");
            world.run(15);
            group
        };

        let mut group = start(&mut world);
        killed.split(' ').for_each(|name| world.kill(name));
        world.run(30);
        for _ in 0..2 {
            drop(group);
            world.leave("consumer");
            group = start(&mut world);
        }
        if !is_in_doubt {
            world.set("a", "mode", "maintenance");
            world.run(2);
        }

        let has_notice =
            internal::notices(&world.node("consumer")).iter().any(|notice| notice.topic.code == "members-missing");
        assert_eq!((group.load().len(), group.load().is_inconclusive(), has_notice), (0, is_in_doubt, is_in_doubt));
        fs::remove_dir_all(&folder).expect("the folder exists");
    }
}

#[test]
fn held_member_goes_for_good_when_another_takes_its_address() {
    for end in ENDINGS {
        let mut world = World::new("a b");
        let group = holding(&world, "proxy");
        end(&mut world, "a");
        end(&mut world, "b");
        world.run(20);

        let host = world.firewall.host("a");
        world.start_with("other", |builder| builder.network(host));
        let proxy = world.node("proxy");
        world.sim.run_until(10 * SECOND, || proxy.live_nodes().len() == 2);
        world.run(1);
        world.keeps(5, &group, "b");
        assert_eq!(names(&holding(&world, "proxy")), "b", "a new group has the same list");

        world.leave("other");
        world.keeps(5, &group, "b");
    }
}

#[test]
fn new_group_sees_that_a_member_has_joined_with_its_restart() {
    for (end, pause) in ENDINGS.into_iter().flat_map(|end| [(end, 0), (end, 1), (end, 15)]) {
        let mut world = World::new("a");
        world.start_with("spare", |builder| builder);
        world.run(10);
        world.leave("a");
        world.run(1);

        end(&mut world, "spare");
        world.run(pause);
        world.start("spare");
        world.run(3);
        assert_eq!(names(&holding(&world, "proxy")), "spare", "after a pause of {pause} s");
    }
}

#[test]
fn member_that_restarts_with_the_service_ends_the_hold() {
    let mut world = World::new("a");
    world.start_with("spare", |builder| builder);
    world.run(10);
    let group = holding(&world, "proxy");
    world.kill("a");
    world.keeps(10, &group, "a");

    world.leave("spare");
    world.start("spare");
    world.run(2);
    world.keeps(5, &group, "spare");
}

#[test]
fn workers_of_a_host_that_is_cut_off_keep_the_other_hosts() {
    // With two other hosts, the workers still reach half of the cluster.
    for others in [SIX, "a b"] {
        let mut world = World::new(others);
        start_worker(&mut world, "w1", 7001);
        start_worker(&mut world, "w2", 7002);
        world.run(15);
        let group = holding(&world, "w1");

        world.cut("proxy", Rule::Drop);
        world.run(30);
        world.keeps(70, &group, &format!("{others} w1 w2"));

        world.leave("w2");
        start_worker(&mut world, "w3", 7003);
        world.run(5);
        world.keeps(5, &group, &format!("{others} w1 w3"));
        world.firewall.heal();
        world.keeps(40, &group, &format!("{others} w1 w3"));
        assert_eq!(group.load().held().len(), 0);
    }
}

#[test]
fn cluster_on_one_address_holds_only_when_all_have_ended() {
    let mut world = World::new("");
    ["a", "b", "c"].into_iter().zip(7001..).for_each(|(name, port)| start_worker(&mut world, name, port));
    world.run(15);
    let [of_proxy, of_survivor] = ["proxy", "a"].map(|name| holding(&world, name));

    world.kill("b");
    world.kill("c");
    world.run(10);
    world.keeps(35, &of_survivor, "a");
    world.keeps(35, &of_proxy, "a");
    world.kill("a");
    world.keeps(30, &of_proxy, "a");
}

#[test]
fn hold_sends_nothing_after_a_death_beside_live_members() {
    let [plain, held] = [Duration::ZERO, HOUR].map(|limit| {
        let mut world = World::new(SIX);
        let _group = backends(&world.node("proxy")).hold(limit);
        world.kill("c");
        world.run(30);
        world.node("proxy").stats().core
    });
    assert_eq!(plain, held);
}

#[test]
#[ignore = "takes minutes; the step `swarm` runs it"]
fn death_among_1000_members_causes_no_burst_at_the_rest_of_its_group() {
    let mut world = World::new(SIX);
    let clients: Vec<_> = (7..1_000).map(|number| format!("client-{number}")).collect();
    for name in &clients {
        world.start_with(name, |builder| builder);
        world.sim.run_for(SECOND / 50);
    }
    world.run(30);
    let groups: Vec<_> = clients.iter().map(|name| holding(&world, name)).collect();
    assert!(groups.iter().all(|group| names(group) == SIX));

    let survivors = ["a", "b", "d", "e", "f"].map(|name| world.node(name));
    let questions = || survivors.iter().map(|node| node.stats().core.exchanges_accepted).sum::<u64>();
    let mut questions_in_ten_seconds = |act: fn(&mut World)| {
        let before = questions();
        act(&mut world);
        world.run(10);
        questions() - before
    };
    let quiet = questions_in_ten_seconds(|_| {});
    let after_death = questions_in_ten_seconds(|world| world.kill("c"));
    eprintln!("the survivors got {quiet} questions in ten quiet seconds, and {after_death} after the death");

    assert!(groups.iter().all(|group| names(group) == "a b d e f"));
    // Each member passes the news on a few times, so the survivors get their share of that.
    assert!(after_death < quiet + clients.len() as u64 / 4);
}
