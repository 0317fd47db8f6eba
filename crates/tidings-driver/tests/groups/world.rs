//! A proxy and its backends, in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::Member;
use tidings_driver::Group;
use tidings_driver::network::Network;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::firewall::{Firewall, Rule};

pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const HOUR: Duration = Duration::from_secs(3_600);
pub(super) const SIX: &str = "a b c d e f";

/// Arguments that name several nodes separate them by spaces.
pub(super) struct World {
    nodes: BTreeMap<String, Cluster>,
    pub(super) firewall: Firewall,
    pub(super) sim: Sim,
}

impl World {
    /// Starts the node `proxy`, which is the seed, and these backends.
    pub(super) fn new(backends: &str) -> World {
        let mut world = World { nodes: BTreeMap::new(), firewall: Firewall::default(), sim: Sim::new(1) };
        world.start_with("proxy", |builder| builder);
        backends.split_whitespace().for_each(|name| world.start(name));
        world.run(15);
        world
    }

    pub(super) fn start(&mut self, name: &str) {
        self.start_with(name, |builder| builder.key_value("service", name));
    }

    pub(super) fn start_with(&mut self, name: &str, configure: impl FnOnce(Builder) -> Builder) {
        let seed = self.firewall.host("proxy").local_addr();
        let builder = Cluster::builder(name).allow_plaintext(true).cluster_id("default-cluster");
        let builder = configure(builder.network(self.firewall.host(name)).seed(seed));
        let node = self.sim.block_on(HOUR, builder.start()).expect("the node starts");
        self.nodes.insert(name.to_owned(), node);
    }

    pub(super) fn node(&self, name: &str) -> Cluster {
        self.nodes[name].clone()
    }

    pub(super) fn set(&self, name: &str, key: &str, value: &str) {
        self.node(name).set(key, value).expect("the node runs");
    }

    pub(super) fn kill(&mut self, name: &str) {
        self.firewall.crash(name);
        self.nodes.remove(name);
    }

    pub(super) fn vanish(&mut self, name: &str) {
        self.cut(name, Rule::Drop);
        self.kill(name);
    }

    pub(super) fn leave(&mut self, name: &str) {
        let node = self.nodes.remove(name).expect("the node runs");
        self.sim.block_on(HOUR, async move { node.leave().await });
    }

    /// Puts a firewall between these nodes and all others.
    pub(super) fn cut(&self, names: &str, rule: Rule) {
        for outside in self.nodes.keys().filter(|other| !names.split(' ').any(|name| name == *other)) {
            names.split(' ').for_each(|inside| self.firewall.cut(inside, outside, rule));
        }
    }

    pub(super) fn run(&mut self, seconds: u32) {
        self.sim.run_for(seconds * SECOND);
    }

    /// Runs for this time, and checks after each step that the group lists exactly these members.
    #[track_caller]
    pub(super) fn keeps(&mut self, seconds: u32, group: &Group, expected: &str) {
        let end = self.sim.elapsed() + seconds * SECOND;
        while self.sim.elapsed() < end {
            assert_eq!(names(group), expected, "{group:?} at {:?}", self.sim.elapsed());
            self.sim.run_for(SECOND / 50);
        }
    }
}

pub(super) fn serves(member: &Member) -> bool {
    member.get("service").is_some() && member.get("mode") != Some("maintenance")
}

pub(super) fn backends(node: &Cluster) -> Group {
    node.group(serves).keys(["service", "mode"]).ignore_other_keys()
}

pub(super) fn names(group: &Group) -> String {
    group.load().iter().map(Member::name).collect::<Vec<_>>().join(" ")
}
