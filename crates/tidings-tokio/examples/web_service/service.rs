//! A web server's cluster membership and its share of the shards. It is generic over the runtime: `main.rs` runs it on
//! tokio, and `simulated.rs` tests it in virtual time.

use tidings_driver::{Cluster, Group, LeaveReport, MemberList, Runtime, StartError, WriteError};

/// The number of shards into which the data is divided.
pub(crate) const SHARDS: usize = 12;

pub(crate) struct Service<R: Runtime> {
    cluster: Cluster<R>,
    servers: Group,
}

impl<R: Runtime> Clone for Service<R> {
    fn clone(&self) -> Service<R> {
        Service { cluster: self.cluster.clone(), servers: self.servers.clone() }
    }
}

impl<R: Runtime> Service<R> {
    /// Joins the cluster, and registers this server in it.
    pub(crate) async fn start(name: &str, listen: &str, seeds: &[&str]) -> Result<Service<R>, StartError> {
        let builder = Cluster::builder(name).cluster_id("shop").listen(listen).seeds(seeds.iter().copied());
        let builder = builder.key_value("role", "web").key_value("url", format!("https://{name}.example"));
        let cluster = builder.start().await?;

        // The group has no hold: the shards of a server that has ended need a new owner.
        let servers = cluster.group(|member| member.get("role") == Some("web")).keys(["url"]);
        Ok(Service { cluster, servers })
    }

    /// The live web servers, this one included, in the order of their names.
    pub(crate) fn live(&self) -> MemberList {
        self.servers.load()
    }

    /// Returns the URL of the server that handles `shard`.
    pub(crate) fn url(&self, shard: usize) -> Option<String> {
        let live = self.live();
        let server = live.iter().nth(shard % live.len().max(1))?;
        server.get("url").map(str::to_owned)
    }

    /// Publishes this server's shards whenever a server joins, leaves or dies, until the node stops. Servers that
    /// cannot see each other serve the same shard, because gossip reports membership and holds no election.
    pub(crate) async fn run(&self) -> Result<(), WriteError> {
        let mut next = Some(self.live());
        while let Some(seen) = next {
            let shards: Vec<String> = self.shards().map(|shard| shard.to_string()).collect();
            match self.cluster.set("shards", shards.join(" ")) {
                // The node is leaving, so peers will drop its shards anyway. The loop ends when it has stopped.
                Err(WriteError::Stopped) => {}
                result => _ = result?,
            }
            next = self.servers.changed(&seen).await;
        }
        Ok(())
    }

    /// Returns the shards that this server currently serves.
    pub(crate) fn shards(&self) -> impl Iterator<Item = usize> {
        let (live, own) = (self.live(), self.cluster.id());
        let place = live.iter().position(|server| server.id == own);
        (0..SHARDS).filter(move |shard| place == Some(shard % live.len()))
    }

    /// Leaves the cluster, so that the other servers take over sooner than after a crash.
    pub(crate) async fn stop(&self) -> LeaveReport {
        self.cluster.leave().await
    }
}
