//! When only TCP or only UDP fails, a node reports which of them fails, and keeps using the other.

use std::time::Duration;

use crate::common::*;
use tidings_core::{Dialect, EventKind, Member, Outcome};
use tidings_sim::internal::Refuser;
use tidings_sim::{LinkConfig, World, address};

fn settled(nodes: usize, datagram_bytes: usize, detects_refusals: bool) -> World {
    let mut world = World::new(1, LinkConfig::default());
    world.set_max_datagram_bytes(datagram_bytes);
    world.use_realistic_hosts(true);
    settle(world, nodes, secs(60), |_, _, config| config.detect_refusals = detects_refusals)
}

fn run(world: &mut World, millis: u64) {
    world.run_until(world.now() + Duration::from_millis(millis));
}

/// Returns node 1 as node 0 sees it.
fn second(world: &World) -> Member {
    let name = world.node(1).expect("a running node").id().name();
    world.node(0).expect("a running node").member(world.local_now(0), name).expect("a member")
}

fn refuse_everywhere(world: &mut World, refuser: Option<Refuser>) {
    (0..world.len()).for_each(|index| world.set_refuser(index, refuser.clone()));
}

fn deaths(world: &mut World) -> usize {
    world.take_events().iter().filter(|(_, event)| event.kind.code() == "member-dead").count()
}

#[test]
fn blocked_tcp_is_always_reported_and_short_values_arrive() {
    for (refuser, outcome) in [(Refuser::Proxy, Outcome::Refused), (Refuser::FullBacklog, Outcome::TimedOut)] {
        let mut world = settled(2, 1_160, true);
        refuse_everywhere(&mut world, Some(refuser.clone()));
        set(&mut world, 1, "long", &"x".repeat(3_000));
        run(&mut world, 5_000);
        set(&mut world, 1, "short", "value");
        run(&mut world, 40_000);
        for look in 0..30 {
            let member = second(&world);
            assert_eq!((member.get("short"), member.get("long")), (Some("value"), None), "{refuser:?}");
            assert_eq!((member.failing_connections(), member.contact.datagrams_fail), (Some(outcome), false), "{look}");
            run(&mut world, 700);
        }
        refuse_everywhere(&mut world, None);
        run(&mut world, 130_000);
        assert_eq!(
            (second(&world).get("long").map(str::len), second(&world).failing_connections()),
            (Some(3_000), None)
        );
        assert_eq!(deaths(&mut world), 0);
    }
}

#[test]
fn blocked_udp_is_reported_without_blaming_tcp() {
    let mut world = settled(2, 1_160, true);
    world.network().drop_datagrams(1.0, 1);
    run(&mut world, 30_000);
    let member = second(&world);
    assert_eq!(
        (member.contact.datagrams_fail, member.failing_connections(), member.contact.failure),
        (true, None, None)
    );
    world.network().drop_datagrams(0.0, 1);
    run(&mut world, 300_000);
    assert!(!second(&world).contact.datagrams_fail);
}

#[test]
fn mesh_refusals_look_like_a_kill_only_without_udp() {
    for (datagram_bytes, detects_refusals, is_mistaken) in [(0, true, true), (0, false, false), (1_160, true, false)] {
        let mut world = settled(2, datagram_bytes, detects_refusals);
        refuse_everywhere(&mut world, Some(Refuser::Proxy));
        (0..2).for_each(|index| world.break_connections(index));
        run(&mut world, 2_000);
        refuse_everywhere(&mut world, None);
        run(&mut world, 20_000);
        assert_eq!(deaths(&mut world) > 0, is_mistaken, "{datagram_bytes} bytes, refusals: {detects_refusals}");
        assert!(second(&world).is_live());
    }
}

/// Each probe begins in a datagram, and counts as evidence when it fails. So each must get its own try over TCP.
#[test]
fn heavy_loss_without_udp_causes_no_accusations() {
    const NODES: usize = 12;
    let mut world = World::new(1, with_loss(0.5));
    world.network().drop_datagrams(1.0, 0);
    for index in 0..NODES {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = vec![address(0)];
        world.add(config).expect("a valid config");
    }
    // The nodes first have to learn how bad their links are.
    world.run_until(secs(30));
    world.take_events();
    world.run_until(secs(90));
    assert_eq!(world.node(0).expect("a running node").live_nodes().len(), NODES);
    let events = world.take_events();
    let suspicions = events.iter().filter(|(_, event)| matches!(event.kind, EventKind::NodeSuspected { .. }));
    assert_eq!(suspicions.count(), 0);
}

/// Without the exception in `seed-over-tcp`, each node would connect once a minute.
#[test]
fn quiet_nodes_dial_their_seeds_without_connections() {
    let per_s = mean_of(0..2, "nodes = 5\nseeds = 3\nfor = '600s'", |report| {
        report.hosts.expect("realistic hosts").whole.expect("a period").connections_per_s
    });
    assert!(per_s < 0.012, "{per_s}");
}

/// Without `probe-fallback`, each probe would open a connection of its own: 37 for each host, instead of 20.
#[test]
fn vanished_host_draws_few_connections() {
    let mut opened = 0;
    for seed in 0..10 {
        let mut world = realistic_cluster(seed, 5);
        world.run_until(secs(30));
        world.power_off(4);
        let before = total(&world, |stats| stats.connections_opened);
        world.run_until(secs(35));
        opened += total(&world, |stats| stats.connections_opened) - before;
    }
    assert!(opened < 280, "{opened}");
}
