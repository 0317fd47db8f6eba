//! The hosts of a `World`: certificates, clones, strangers, and retired hosts.

use std::time::Duration;

use tidings_core::{Config, Dialect, Instant, Liveness, NodeId};
use tidings_sim::internal::{Holding, Stranger};
use tidings_sim::{LinkConfig, Listens, Process, World, address};

use crate::common::certificate;

fn config(index: usize, tls_name: Option<&str>) -> Config {
    let tls_name = tls_name.map(str::to_string);
    let mut config = Config::new(NodeId::with_tls_name(format!("node{index}"), 1, address(index), tls_name));
    config.dialect = Some(Dialect::Aiocluster);
    config.seeds = vec![address(0)];
    config
}

fn live(world: &World, index: usize) -> usize {
    world.node(index).map_or(0, |node| node.live_nodes().len())
}

#[test]
fn missing_or_mismatched_certificate_prevents_joining() {
    let mut world = World::new(1, LinkConfig::default());
    for (index, (tls_name, proves)) in [
        (Some("n0.example"), Some("n0.example")),
        (Some("n1.example"), Some("n1.example")),
        (Some("n2.example"), Some("n3.example")),
        (None, None),
    ]
    .into_iter()
    .enumerate()
    {
        let host = world.add(config(index, tls_name)).expect("a valid config");
        if let Some(name) = proves {
            world.set_identity(host, certificate(name));
        }
    }
    world.run_until(Instant::from_secs(20));
    assert_eq!([0, 1, 2, 3].map(|index| live(&world, index)), [2, 2, 1, 1]);
}

#[test]
fn cloned_process_receives_dials_according_to_its_listen_mode() {
    let received = |listens| {
        let mut world = World::new(1, LinkConfig::default());
        for index in 0..3 {
            world.add(config(index, None)).expect("a valid config");
        }
        world.run_until(Instant::from_secs(10));
        let before = world.node(1).map_or(0, |node| node.stats().exchanges_accepted);
        let clone = world.add_clone(1, listens).expect("a valid config").expect("a running node");
        world.run_until(Instant::from_secs(40));
        let accepted = |index| world.node(index).map_or(0, |node| node.stats().exchanges_accepted);
        (accepted(1) - before > 5, accepted(clone) > 5)
    };
    assert_eq!(received(Listens::Shares), (true, true));
    assert_eq!(received(Listens::TakesOver), (false, true));
    assert_eq!(received(Listens::Elsewhere), (true, false));
}

#[test]
fn honest_stranger_is_a_member_until_it_stops() {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..3 {
        world.add(config(index, None)).expect("a valid config");
    }
    let id = NodeId::new("guest", 1, address(9));
    let mut guest = Stranger::new(id.clone(), (0..3).map(address).collect());
    (guest.holding, guest.until) = (Holding::Taken, Instant::from_secs(30));
    let guest = world.add_stranger(guest);
    world.set(0, "role", "first", tidings_core::Lifetime::Forever).expect("a running node").expect("a valid key");
    let liveness = |world: &World| {
        let node = world.node(2).expect("a running node");
        node.snapshot(world.local_now(2)).get(&id).map(|member| member.liveness)
    };
    world.run_until(Instant::from_secs(29));
    assert_eq!(liveness(&world), Some(Liveness::Live));
    let owner = world.node(0).expect("a running node").id().clone();
    assert_eq!((world.keys_taken(guest, &owner), world.lies_told(guest)), (1, 0));
    world.retire(guest);
    world.run_until(Instant::from_secs(60));
    assert_eq!(liveness(&world), Some(Liveness::Dead));
}

#[test]
fn retired_host_keeps_its_index_and_cannot_restart() {
    let mut world = World::new(1, LinkConfig::default());
    for index in 0..3 {
        world.add(config(index, None)).expect("a valid config");
    }
    world.run_until(Instant::from_secs(10));
    world.retire(1);
    assert!(world.last_node(1).is_none());
    assert_eq!((world.process(1), world.len(), world.running().count()), (Some(Process::Gone), 3, 2));
    world.restart(1, 7).expect("a valid config");
    world.run_until(Instant::from_secs(10) + Duration::from_secs(60));
    assert_eq!([live(&world, 0), live(&world, 2)], [2, 2]);
    assert!(world.node(1).is_none(), "a retired host cannot be restarted");
}
