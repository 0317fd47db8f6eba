//! When members are listed, replaced and forgotten.

use tidings_core::Liveness;
use tidings_driver::LeaveReport;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::{Pods, names};
use super::{MINUTE, SECOND};

fn member(builder: Builder) -> Builder {
    builder.seed("n-0:7000").config(|config| config.failure_detector.dead_node_grace_period = MINUTE)
}

fn with_key(builder: Builder) -> Builder {
    member(builder).keys("8d4f1c7a0b93e6d25f81a4c09e37b6d1f2a85c403b7e9d16c0f4a2e8b5d7139c".parse().expect("a key"))
}

/// Starts `count` nodes and the node "x", and runs them until many have not met for long. Returns the `count` nodes.
fn quiet_cluster(sim: &mut Sim, pods: &Pods, count: usize, configure: fn(Builder) -> Builder) -> Vec<Cluster> {
    let names = names("n", count);
    for name in names.iter().map(String::as_str).chain(["x"]) {
        pods.start(sim, name, configure);
    }
    sim.run_for(80 * SECOND);
    names.iter().map(|name| pods.node(name)).collect()
}

fn leave(sim: &mut Sim, pods: &Pods) -> LeaveReport {
    let node = pods.node("x");
    sim.block_on(MINUTE, async move { node.leave().await })
}

fn count_listing(nodes: &[Cluster]) -> usize {
    nodes.iter().filter(|node| node.member("x").is_some()).count()
}

#[test]
fn member_that_left_a_quiet_cluster_is_kept_for_the_grace_period() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let mut nodes = quiet_cluster(&mut sim, &pods, 19, member);
    leave(&mut sim, &pods);

    sim.run_for(5 * SECOND);
    for name in names("new", 3) {
        pods.start(&mut sim, &name, |builder| member(builder).fetch_ended_within(MINUTE));
        sim.run_for(SECOND);
        nodes.push(pods.node(&name));
    }

    sim.run_for(49 * SECOND);
    assert_eq!(count_listing(&nodes), nodes.len());
    sim.run_for(8 * SECOND);
    assert_eq!(count_listing(&nodes), 0);
}

#[test]
fn farewell_that_a_pause_has_delayed_does_not_prolong_the_grace_period() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let nodes = quiet_cluster(&mut sim, &pods, 5, member);
    sim.pause("n-1");
    sim.run_for(10 * SECOND);
    leave(&mut sim, &pods);
    sim.run_for(30 * SECOND);

    sim.resume("n-1");
    sim.run_until(5 * SECOND, || nodes[1].left_nodes().len() == 1);
    sim.run_until(32 * SECOND, || count_listing(&nodes) == 0);
}

#[test]
fn member_without_room_takes_a_farewell_but_does_not_count_as_notified() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    pods.start(&mut sim, "n-0", member);
    pods.start(&mut sim, "small", |builder| member(builder).config(|config| config.limits.max_keys_per_node = 2));
    pods.start(&mut sim, "x", |builder| {
        names("key", 5).into_iter().fold(member(builder), |builder, key| builder.key_value(key, "v".repeat(50_000)))
    });
    sim.run_for(10 * SECOND);

    assert_eq!(leave(&mut sim, &pods).notified, 1);
    assert_eq!(pods.node("small").left_nodes().len(), 1);
}

#[test]
fn node_that_slept_through_a_death_does_not_introduce_the_dead_member() {
    for seed in 1..=4 {
        let (mut sim, pods) = (Sim::new(seed), Pods::default());
        quiet_cluster(&mut sim, &pods, 2, member);
        sim.pause("n-1");
        sim.run_for(10 * SECOND);
        pods.crash(&mut sim, "x");
        sim.run_for(30 * SECOND);
        pods.start(&mut sim, "new", |builder| member(builder).seed("n-1:7000"));
        sim.run_for(10 * SECOND);

        sim.pause("n-0");
        sim.resume("n-1");
        sim.run_for(30 * SECOND);
        assert_eq!(pods.node("new").stats().events.joined, 2, "seed {seed}");
    }
}

/// Stalls "x", so that its peers are patient with it, and restarts it at another address. Returns whether all list the
/// new process 3 s after the first suspicion.
fn replaces_busy_suspect(configure: fn(Builder) -> Builder) -> bool {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let nodes = quiet_cluster(&mut sim, &pods, 3, configure);
    let former = pods.node("x").id();
    sim.pause("x");
    sim.run_for(SECOND * 6 / 5);
    sim.resume("x");
    sim.run_for(SECOND);

    sim.partition(["x"], nodes.iter().map(Cluster::name));
    pods.crash(&mut sim, "x");
    Pods::default().start_on(&mut sim, "elsewhere", "x", configure);
    let is_trusted = |node: &Cluster| node.member("x").is_some_and(|x| x.id == former && x.liveness == Liveness::Live);
    sim.run_until(MINUTE, || !nodes.iter().all(is_trusted));

    sim.run_for(3 * SECOND);
    nodes.iter().all(|node| node.member("x").is_some_and(|x| x.id != former && x.is_live()))
}

#[test]
fn later_run_replaces_a_suspect_only_under_a_key() {
    assert!(!replaces_busy_suspect(member));
    assert!(replaces_busy_suspect(with_key));
}

#[test]
fn running_namesakes_under_a_key_do_not_alternate() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    let nodes = quiet_cluster(&mut sim, &pods, 3, with_key);
    Pods::default().start_on(&mut sim, "elsewhere", "x", with_key);
    sim.run_for(20 * SECOND);

    for host in ["x", "elsewhere", "x", "elsewhere"] {
        sim.pause(host);
        sim.run_for(3 * SECOND);
        sim.resume(host);
        sim.run_for(40 * SECOND);
    }
    let restarts: Vec<u64> = nodes.iter().map(|node| node.stats().events.restarted).collect();
    assert_eq!(restarts, [1; 3]);
}

/// With this latency, a datagram to the other member is in flight most of the time.
#[test]
fn join_succeeds_while_gossip_with_that_member_is_under_way() {
    let (mut sim, pods) = (Sim::new(1), Pods::default());
    sim.set_latency(SECOND / 5..=SECOND / 5);
    quiet_cluster(&mut sim, &pods, 1, member);

    for _ in 0..20 {
        let (node, peer) = (pods.node("x"), pods.node("n-0").id().clone());
        let address = peer.gossip_advertise_addr().to_string();
        assert_eq!(sim.block_on(MINUTE, async move { node.join([address]).await }), Ok(peer));
        sim.run_for(SECOND / 7);
    }
}
