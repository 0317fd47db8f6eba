//! Many members in this process, each with an address of its own.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::Result;
use tidings_tokio::Cluster;
use tokio::runtime::{self, Runtime};

use crate::agent::DEADLINE;
use crate::host::at_switch;

/// The members' addresses. All of them are local, so no host needs hundreds of neighbours.
pub(super) const NETWORK: &str = "10.1.0.0/16";
const FIRST_IP: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);
/// How many members join at a time. They share one thread.
const BATCH: usize = 20;

pub(super) struct Crowd {
    seed: String,
    key_file: PathBuf,
    nodes: Vec<Cluster>,
    runtime: Runtime,
}

impl Crowd {
    /// Prepares to join the cluster of the shipped settings.
    pub(super) fn new(seed: String, key_file: PathBuf) -> Result<Crowd> {
        at_switch(&format!("ip route add local {NETWORK} dev lo"))?;
        raise_open_files()?;

        let runtime = runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        Ok(Crowd { seed, key_file, nodes: Vec::new(), runtime })
    }

    /// Adds members until there are `count`. Each new one is an instance of `service`, on port 8080.
    pub(super) fn grow(&mut self, count: usize, service: &str) -> Result<()> {
        for ip in ips().take(count).skip(self.nodes.len()) {
            let builder = Cluster::builder(format!("crowd-{ip}"))
                .listen(format!("{ip}:7000"))
                .dial_from_listen(true)
                .seeds([&self.seed])
                .cluster_id("production")
                .key_file(&self.key_file)
                .key_values([(format!("service.{service}"), format!("{ip}:8080"))]);

            self.nodes.push(self.runtime.block_on(builder.start())?);
            if self.nodes.len().is_multiple_of(BATCH) {
                self.wait_until_synced()?;
            }
        }
        self.wait_until_synced()
    }

    fn wait_until_synced(&self) -> Result<()> {
        self.nodes.iter().try_for_each(|node| Ok(self.runtime.block_on(node.wait_until_synced(DEADLINE))?))
    }

    pub(super) fn ips(&self) -> impl Iterator<Item = Ipv4Addr> {
        ips().take(self.nodes.len())
    }
}

fn ips() -> impl Iterator<Item = Ipv4Addr> {
    (FIRST_IP.to_bits()..).map(Ipv4Addr::from_bits)
}

fn raise_open_files() -> Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    let maximum = getrlimit(Resource::Nofile).maximum;
    Ok(setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?)
}
