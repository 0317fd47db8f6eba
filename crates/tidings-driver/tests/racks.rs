//! Groups, shared keys and broadcasts while a few of hundreds of members are cut off. The large swarm covers TLS.

use std::collections::BTreeSet;

use futures_lite::future::{block_on, poll_once};
use tidings_driver::EventKind;
use tidings_sim::runtime::{Builder, Cluster, Sim};

use super::pods::{Pods, names};
use super::{MINUTE, SECOND};

struct Site {
    sim: Sim,
    hosts: Vec<String>,
    nodes: Vec<Cluster>,
}

impl Site {
    /// Starts a cluster, and lets it settle. `configure` also gets the node's index.
    fn new(size: usize, configure: fn(Builder, usize) -> Builder) -> Site {
        let (mut sim, pods, hosts) = (Sim::new(1), Pods::default(), names("node", size));
        sim.set_latency(SECOND / 5_000..=SECOND / 500);
        for (index, host) in hosts.iter().enumerate() {
            pods.start(&mut sim, host, move |builder| configure(builder.seed("node-100:7000"), index));
        }
        sim.run_for(30 * SECOND);

        let nodes = hosts.iter().map(|host| pods.node(host)).collect();
        let site = Site { sim, hosts, nodes };
        assert!(site.is_whole());
        site
    }

    fn is_whole(&self) -> bool {
        self.nodes.iter().all(|node| node.live_nodes().len() == self.nodes.len())
    }

    /// Cuts off the first `count` hosts together.
    fn cut_off(&mut self, count: usize) {
        let (rack, rest) = self.hosts.split_at(count);
        self.sim.partition(rack.iter().map(String::as_str), rest.iter().map(String::as_str));
    }

    /// Runs until `holds`, which is checked each second.
    #[track_caller]
    fn within(&mut self, seconds: u32, holds: impl Fn(&Site) -> bool) {
        for _ in 0..seconds {
            self.sim.run_for(SECOND);
            if holds(self) {
                return;
            }
        }
        panic!("the condition does not hold after {seconds} s");
    }
}

#[test]
#[ignore = "takes a minute; the step `swarm` runs it"]
fn pair_among_400_keeps_its_held_group() {
    let mut site = Site::new(400, |builder, index| builder.key_value("role", if index >= 350 { "db" } else { "web" }));
    let databases = |node: &Cluster| node.group(|member| member.get("role") == Some("db")).hold(60 * MINUTE);
    let groups = [databases(&site.nodes[0]), databases(&site.nodes[1])];

    site.cut_off(2);
    site.sim.run_for(15 * SECOND);
    for second in 15..90 {
        assert_eq!(groups.each_ref().map(|group| group.load().len()), [50, 50], "after {second} s");
        site.sim.run_for(SECOND);
    }
}

#[test]
#[ignore = "takes a minute; the step `swarm` runs it"]
fn shared_keys_and_broadcasts_of_both_sides_outlast_a_cut_among_300() {
    const RACK: usize = 20;
    let mut site = Site::new(300, |builder, _| builder.shared_map(true));
    let map = |node: &Cluster| node.shared_map().expect("it has a map");
    site.within(20, |site| site.nodes.iter().all(|node| map(node).is_open()));
    let (inside, outside) = (site.nodes[0].clone(), site.nodes[RACK].clone());
    map(&outside).set("doomed", "yes").expect("a valid write");
    site.sim.run_for(5 * SECOND);
    let mut subscriptions: Vec<_> = site.nodes[RACK..].iter().map(|node| node.subscribe_prefix("none")).collect();

    site.cut_off(RACK);
    site.sim.run_for(8 * SECOND);
    map(&outside).set("contested", "earlier").expect("a valid write");
    map(&outside).set("outside", "yes").expect("a valid write");
    site.sim.run_for(SECOND);
    map(&inside).set("contested", "later").expect("a valid write");
    map(&inside).delete("doomed").expect("a valid write");
    site.sim.run_for(11 * SECOND);
    for author in [&inside, &outside] {
        author.broadcast(author.name()).expect("within the limits");
    }
    site.sim.run_for(2 * SECOND);

    site.sim.heal();
    site.within(10, Site::is_whole);
    let expected = [Some("later".into()), Some("yes".into()), None];
    let values = |node: &Cluster| ["contested", "outside", "doomed"].map(|key| map(node).get(key));
    site.within(15, |site| site.nodes.iter().all(|node| values(node) == expected));

    site.sim.run_for(20 * SECOND);
    for node in &site.nodes {
        let messages = std::iter::from_fn(|| block_on(poll_once(node.receive()))?);
        let mut authors: Vec<String> = messages.map(|message| message.from.name().to_owned()).collect();
        authors.sort();
        let others = [inside.name(), outside.name()].into_iter().filter(|author| *author != node.name());
        assert_eq!(authors, others.collect::<Vec<_>>(), "at {}", node.name());
    }

    let mut dead = BTreeSet::new();
    for subscription in &mut subscriptions {
        while let Some(Some(event)) = block_on(poll_once(subscription.next())) {
            if let EventKind::NodeDied { node, .. } = event.expect("no event is lost").kind {
                dead.insert(node.name().to_owned());
            }
        }
    }
    assert_eq!(dead, site.hosts[..RACK].iter().cloned().collect());
}
