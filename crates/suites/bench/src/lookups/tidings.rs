//! tidings: whole nodes with the default settings, each with a meter.

use std::time::Duration;

use anyhow::Result;
use tidings_driver::network::MemoryNetwork;
use tidings_services::Services;

use super::meter::{Meter, Metered};
use super::readers::{Lookup, visit};
use super::{COUNTER, DATABASES, Subject, name, role};

pub(super) const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) type Node = tidings_driver::Cluster<Metered>;

pub(super) struct Cluster {
    pub(super) network: MemoryNetwork,
    pub(super) nodes: Vec<(Node, Meter)>,
}

impl Subject for Cluster {
    async fn start(members: usize) -> Result<Cluster> {
        let network = MemoryNetwork::new();
        let mut nodes: Vec<(Node, Meter)> = Vec::new();
        for index in 0..members {
            let host = network.host(&name(index));
            let mut builder = Node::builder(name(index)).network(host).key_value("role", role(index));
            builder = builder.key_value("service.orders", format!("{}:8080", name(index)));
            if let Some((seed, _)) = nodes.first() {
                builder = builder.seed(seed.local_addr());
            }

            let meter = Meter::default();
            nodes.push((meter.clone().run(builder.start()).await?, meter));
            // Nodes that start at the same instant would gossip in lockstep.
            tokio::time::sleep(Duration::from_secs(1).div_f64(members as f64)).await;
        }

        for (node, _) in &nodes {
            node.wait_for_members(members, TIMEOUT).await?;
            node.wait_until_synced(TIMEOUT).await?;
        }
        Ok(Cluster { network, nodes })
    }

    async fn write(&mut self, index: usize, counter: u64) -> Result<()> {
        let (node, meter) = &self.nodes[index];
        meter.clone().run(async { node.set(COUNTER, counter) }).await?;
        Ok(())
    }

    fn writes_seen(&self) -> u64 {
        let (node, _) = &self.nodes[0];
        node.snapshot().live().filter_map(|member| member.get(COUNTER)?.parse::<u64>().ok()).sum()
    }

    fn lookups(&self) -> Vec<Lookup> {
        let (node, meter) = &self.nodes[0];
        let members = self.nodes.len();
        let names: Vec<_> = (0..members).map(name).collect();
        let keys: Vec<_> = (0..10_000).map(|user| format!("user:{user}")).collect();

        // These groups choose no keys, so the writes keep replacing their lists under the readers.
        let all = node.group(|_| true);
        let databases = node.group(|member| member.get("role") == Some("db"));
        let orders = meter.enter(|| Services::new(node)).find("orders").expect("a valid name");

        vec![
            Lookup::new("the list", &all, &[()], members, |group, ()| group.load().len()),
            Lookup::new("the databases", &databases, &[()], DATABASES, |group, ()| visit(&group.load())),
            Lookup::new("one member", &all, &names, 1, |group, name| visit(group.load().get(name))),
            Lookup::new("a service's instances", &orders, &[()], members, |service, ()| service.load().len()),
            Lookup::new("the owner", &all, &keys, 1, |group, key| visit(group.load().owners(key, 1))),
            Lookup::new("three owners", &all, &keys, 3, |group, key| visit(group.load().owners(key, 3))),
            Lookup::new("the owner, weighted", &all, &keys, 1, |group, key| {
                visit(group.load().owners_weighted(key, 1, |_| std::hint::black_box(7)))
            }),
            Lookup::new("the list, by `snapshot()`", node, &[()], members, |node, ()| node.snapshot().members.len()),
            Lookup::new("the databases, by `snapshot()`", node, &[()], DATABASES, |node, ()| {
                visit(node.snapshot().with_value("role", "db"))
            }),
            Lookup::new("one member, by `member()`", node, &names, 1, |node, name| visit(node.member(name))),
            Lookup::new("the owner, by `snapshot()`", node, &keys, 1, |node, key| {
                visit(node.snapshot().owners(key, 1))
            }),
        ]
    }
}
