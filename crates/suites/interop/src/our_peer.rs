//! A tidings node in this process, on tokio.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tidings_core::NodeId;
use tidings_tokio::{Cluster, Lifetime, Liveness, Member};
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use crate::member::Spec;
use crate::view::{Held, Replica, View};

/// How long the port of a dropped node may stay taken.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A running tidings node. Dropping it stops the node without a farewell, like a crash.
#[derive(Debug)]
pub(crate) struct OurPeer {
    cluster: Cluster,
}

impl OurPeer {
    /// Starts a node and waits until it listens.
    pub(crate) async fn start(spec: &Spec) -> Result<OurPeer> {
        let (grace_period, max_payload_bytes) = (spec.grace_period, spec.max_payload_bytes);
        let max_interval = spec.max_interval();
        let mut builder = Cluster::builder(&spec.name).allow_plaintext(true);
        if let Some(security) = &spec.security {
            builder = builder.tls(security.of_ours());
            if let Some(tls_name) = &security.tls_name {
                builder = builder.tls_name(tls_name);
            }
        }
        let cluster = builder
            .cluster_id(&spec.cluster_id)
            .generation(spec.generation_id)
            .listen(&spec.address)
            .seeds(&spec.seeds)
            .gossip_interval(spec.gossip_interval)
            .config(move |config| {
                config.marked_for_deletion_grace_period = grace_period;
                config.max_payload_size = max_payload_bytes as usize;
                config.failure_detector.max_interval = Some(max_interval);
            })
            .start()
            .await
            .with_context(|| format!("our node {} did not start", spec.name))?;
        Ok(OurPeer { cluster })
    }

    /// Returns the node's handle, for operations that aiocluster lacks.
    pub(crate) const fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Sets a key that never expires.
    pub(crate) fn set(&self, key: &str, value: &str) -> Result<()> {
        self.set_with(key, value, Lifetime::Forever)
    }

    /// Sets a key that expires after the grace period.
    pub(crate) fn set_with_ttl(&self, key: &str, value: &str) -> Result<()> {
        self.set_with(key, value, Lifetime::GracePeriod)
    }

    /// Sets a key that expires after `lifetime`.
    pub(crate) fn set_for(&self, key: &str, value: &str, lifetime: Duration) -> Result<()> {
        self.set_with(key, value, Lifetime::For(lifetime))
    }

    /// Turns a key into a tombstone.
    pub(crate) fn delete(&self, key: &str) -> Result<()> {
        self.cluster.delete(key)?;
        Ok(())
    }

    /// Marks an existing key to expire after the grace period.
    pub(crate) fn delete_after_ttl(&self, key: &str) -> Result<()> {
        self.cluster.delete_after_ttl(key)?;
        Ok(())
    }

    /// Returns how many packets the node rejected because of a different cluster id, in either direction.
    pub(crate) fn other_clusters_heard(&self) -> u64 {
        self.cluster.stats().core.rejected.other_cluster
    }

    /// Returns how many exchanges were refused by TLS, and how many because the peer claimed another node's name.
    pub(crate) fn tls_refusals(&self) -> (u64, u64) {
        let stats = self.cluster.stats();
        (stats.driver.tls_refused, stats.core.rejected.wrong_name)
    }

    /// Returns how many of the node's exchanges timed out, in either direction.
    pub(crate) fn exchanges_timed_out(&self) -> u64 {
        self.cluster.stats().driver.timed_out
    }

    /// Leaves the cluster gracefully and returns the number of nodes notified.
    pub(crate) async fn leave(self) -> Result<usize> {
        let report = self.cluster.leave().await;
        ensure!(!report.timed_out, "our node {} timed out while announcing its leave", self.cluster.id());
        Ok(report.notified)
    }

    /// Returns the node's view of the cluster.
    pub(crate) fn view(&self) -> View {
        let snapshot = self.cluster.snapshot();
        let with = |liveness: Liveness| {
            let members = snapshot.members.iter().filter(move |member| member.liveness == liveness);
            members.map(|member| member.id.clone()).collect()
        };
        View {
            node_id: snapshot.self_id.clone(),
            live: with(Liveness::Live),
            left: with(Liveness::Left),
            replicas: snapshot.members.iter().map(replica_of).collect(),
        }
    }

    /// Drops the node and waits until its port is free.
    pub(crate) async fn crash(self) -> Result<()> {
        let address = self.cluster.local_addr();
        drop(self.cluster);
        let start = Instant::now();
        while TcpListener::bind(address).await.is_err() {
            if start.elapsed() > STOP_TIMEOUT {
                bail!("our node was dropped, and {STOP_TIMEOUT:?} later {address} is still taken");
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    fn set_with(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<()> {
        self.cluster.set_with(key, value, lifetime)?;
        Ok(())
    }
}

fn replica_of(member: &Member) -> (NodeId, Replica) {
    let state = &member.state;
    let keys = state.iter_all().map(|(key, value)| {
        let held = Held { value: value.value.to_string(), version: value.version, status: value.status };
        (key.to_owned(), held)
    });
    let keys: std::collections::BTreeMap<String, Held> = keys.collect();
    let replica = Replica {
        heartbeat: member.heartbeat,
        max_version: state.max_version(),
        last_gc_version: state.last_gc_version(),
        key_count: keys.len(),
        keys,
    };
    (member.id.clone(), replica)
}
