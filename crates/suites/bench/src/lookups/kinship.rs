//! kinship: nodes that neither probe nor gossip. Each hands its writes to the first node by joining it again.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use kinship::mem::MemNetwork;
use kinship::{Config, Member};

use super::readers::{Lookup, visit};
use super::{DATABASES, Subject, name, role};
use crate::system::socket_address;

/// An interval that is longer than any run.
const NEVER: Duration = Duration::from_secs(24 * 3600);

pub(super) struct Cluster(Vec<Arc<kinship::Cluster>>);

impl Subject for Cluster {
    async fn start(members: usize) -> Result<Cluster> {
        let network = MemNetwork::new();
        let config = Config::lan()
            .with_insecure_plaintext(true)
            .with_probe_interval(NEVER)
            .with_gossip_interval(NEVER)
            .with_push_pull_interval(NEVER);

        let mut nodes = Vec::new();
        for index in 0..members {
            let transport = network.bind(socket_address(index))?;
            let node = kinship::Cluster::start_with(config.clone().with_name(name(index)), transport).await?;
            nodes.push(Arc::new(node));
        }
        Ok(Cluster(nodes))
    }

    async fn write(&mut self, index: usize, counter: u64) -> Result<()> {
        let node = &self.0[index];
        node.set_meta([role(index).as_bytes(), &counter.to_le_bytes()].concat()).await?;
        if index > 0 {
            node.join([socket_address(0)]).await?;
        }
        Ok(())
    }

    fn writes_seen(&self) -> u64 {
        let counter = |member: &Member| member.meta.last_chunk().copied().map(u64::from_le_bytes);
        self.0[0].members().iter().filter_map(counter).sum()
    }

    fn lookups(&self) -> Vec<Lookup> {
        let node = &self.0[0];
        let names: Vec<_> = (0..self.0.len()).map(name).collect();
        vec![
            Lookup::new("the list", node, &[()], names.len(), |node, ()| node.members().len()),
            Lookup::new("the databases", node, &[()], DATABASES, |node, ()| {
                visit(node.members().iter().filter(|member| member.meta.starts_with(b"db")))
            }),
            Lookup::new("one member", node, &names, 1, |node, name| visit(node.member(name))),
        ]
    }
}
