//! Seeds that stand for many nodes: load balancers, and names of which some addresses are silent.

use std::future::pending;

use tidings_conformance::key::{NEW, OLD};
use tidings_driver::SeedState;
use tidings_driver::internal::notices;
use tidings_sim::internal::set_balancer;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::{Pods, names};
use super::synced::sync;
use super::{MINUTE, SECOND};

/// Pods behind a balancer. The simulation's seed decides how it picks, and whether they know it by name.
struct Service {
    sim: Sim,
    pods: Pods,
    backends: Vec<String>,
    seed: u64,
}

impl Service {
    /// Starts the pod "old", and runs until it is synced.
    fn new(seed: u64) -> Service {
        let mut sim = Sim::new(seed);
        sim.host("balancer", pending::<()>);
        let mut service = Service { sim, pods: Pods::default(), backends: Vec::new(), seed };

        service.add("old", |builder| with_key(builder, OLD));
        service.sim.run_until(5 * SECOND, || service.pods.is_synced("old"));
        service
    }

    fn add(&mut self, name: &str, configure: fn(Builder) -> Builder) {
        let address = if self.seed % 4 < 2 { "balancer" } else { "10.0.0.2" };
        self.pods.start(&mut self.sim, name, move |builder| configure(builder.seed(address)));
        self.backends.push(name.to_owned());
        self.balance();
    }

    fn balance(&mut self) {
        set_balancer(&mut self.sim, "balancer", self.backends.iter().map(String::as_str), self.seed.is_multiple_of(2));
    }
}

/// The node then has one key-value, which names the key.
fn with_key(builder: Builder, key: &str) -> Builder {
    builder.keys(key.parse().expect("a valid key"))
}

#[test]
fn newcomers_behind_a_balancer_find_the_one_old_pod() {
    for seed in 1..=12 {
        for count in [1, 2, 5] {
            let mut service = Service::new(seed);
            let new = names("new", count);
            new.iter().for_each(|name| service.add(name, |builder| with_key(builder, OLD)));

            let took = sync(&mut service.sim, &service.pods, &new, 1);
            assert!(took <= 5 * SECOND, "seed {seed}, {count} newcomers: {took:?}");
        }
    }
}

#[test]
fn refused_pod_begins_a_cluster_only_a_minute_after_the_other_is_gone() {
    let mistakes: [fn(Builder) -> Builder; 3] =
        [|builder| with_key(builder, NEW), |builder| builder, |builder| with_key(builder, OLD).cluster_id("other")];
    for (seed, mistake) in (1..).zip(mistakes) {
        let mut service = Service::new(seed);
        service.add("new", mistake);
        service.sim.run_for(90 * SECOND);

        service.pods.crash(&mut service.sim, &service.backends.remove(0));
        service.balance();
        let took = sync(&mut service.sim, &service.pods, &["new"], 0);
        assert!((55 * SECOND..70 * SECOND).contains(&took), "seed {seed}: {took:?}");
    }
}

#[test]
fn newcomer_behind_a_balancer_waits_for_a_paused_pod() {
    for seed in 1..=4 {
        let mut service = Service::new(seed);
        service.sim.pause("old");
        // With quick rounds, many dials return before the first that hangs has timed out.
        service.add("new", |builder| with_key(builder, OLD).gossip_interval(SECOND / 50));
        service.sim.run_for(20 * SECOND);

        service.sim.resume("old");
        sync(&mut service.sim, &service.pods, &["new"], 1);
    }
}

#[test]
fn first_pod_stops_redialling() {
    for seed in [1, 2] {
        let mut service = Service::new(seed);
        service.sim.run_for(5 * MINUTE);
        let calls = service.pods.node("old").stats().driver.accepted;
        assert!((20..40).contains(&calls), "{calls}");
    }
}

#[test]
fn node_whose_seed_is_a_local_address_is_synced_at_once() {
    for seed in ["one", "10.0.0.2", "localhost", "127.0.0.1"] {
        let (mut sim, pods) = (Sim::new(1), Pods::default());
        pods.start(&mut sim, "one", move |builder| {
            builder.listen("0.0.0.0:7000").advertise("192.0.2.1:7000").seed(seed)
        });
        sim.run_until(SECOND / 10, || pods.is_synced("one"));
    }
}

/// The simulation resolves only `localhost` to a loopback address, as many hosts do with their own name.
#[test]
fn name_that_resolves_to_loopback_is_this_node_only_with_its_port() {
    for (seed, is_own) in [("localhost:7000", true), ("localhost:7001", false), ("silent:7000", false)] {
        let (mut sim, pods) = (Sim::new(1), Pods::default());
        sim.host("silent", pending::<()>);
        pods.start(&mut sim, "one", move |builder| builder.seed(seed));
        sim.run_for(5 * SECOND);
        assert_eq!(pods.is_synced("one"), is_own, "{seed}");
        sim.run_for(3 * MINUTE);
        assert_eq!(pods.node("one").seeds()[0].state == SeedState::ThisNode, is_own, "{seed}");
    }
}

#[test]
fn node_that_listens_on_loopback_says_so_until_another_calls() {
    let mut sim = Sim::new(1);
    let mut start = |builder: Builder| sim.block_on(MINUTE, builder.start()).expect("the node starts");
    let has_notice = |node: &Cluster| notices(node).iter().any(|notice| notice.topic.code == "listens-on-loopback");
    let hidden = start(Cluster::builder("hidden").listen("127.0.0.1:7000").advertise("test:7000"));
    let open = start(Cluster::builder("open").listen("0.0.0.0:7001").advertise("test:7001"));
    sim.run_for(MINUTE);
    assert!(has_notice(&hidden) && !has_notice(&open));

    // To the node, this is like a call through a proxy.
    open.set_seeds(["127.0.0.1:7000"]).expect("a valid seed");
    sim.run_until(MINUTE, || !has_notice(&hidden));
}

#[test]
fn newcomers_pass_over_a_silent_third_of_the_addresses() {
    for count in [300, 900] {
        let (mut sim, pods) = (Sim::new(1), Pods::default());
        pods.start(&mut sim, "old", |builder| builder.key_value("role", "db"));

        // To keep this cheap, all addresses that answer lead to one member.
        let hosts = names("address", count);
        for host in &hosts {
            sim.host(host, pending::<()>);
        }
        let (silent, answering) = hosts.split_at(count / 3);
        answering.iter().for_each(|host| set_balancer(&mut sim, host, ["old"], true));
        sim.set_name("pods", hosts.iter().map(String::as_str));

        let new = names("new", 20);
        new.iter().for_each(|name| pods.start(&mut sim, name, |builder| builder.seed("pods")));
        sim.partition(silent.iter().map(String::as_str), new.iter().map(String::as_str));
        let took = sync(&mut sim, &pods, &new, 1);
        assert!(took <= 2 * SECOND, "{count} addresses: {took:?}");
    }
}
