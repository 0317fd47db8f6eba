//! The demo's cluster: real nodes on loopback sockets in this process.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_tokio::{
    Address, Cluster, Group, Liveness, NodeId, NodeState, Snapshot, StartError, Subscription, WriteError,
};
use tokio::task::JoinSet;

use super::detector;
use super::view::{Row, Server, State, Traffic, View};

pub(crate) const CLUSTER_ID: &str = "demo";
const ROLE_KEY: &str = "role";
/// Where a web server says that it serves. The demo's addresses are made up, and nothing dials them.
const ADDRESS_KEY: &str = "address";
const FIRST_PORT: u64 = 8080;
/// The key that every node sets at startup, as in the three-node example of aiocluster's documentation.
const EXAMPLE_KEY: &str = "cluster";
const WRITTEN_KEY: &str = "written";
/// The keys that the screen's notes leave out. Its table shows the first two, and the others are for scripts.
pub(crate) const ROUTINE_KEYS: [&str; 4] = [ROLE_KEY, ADDRESS_KEY, EXAMPLE_KEY, WRITTEN_KEY];
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The demo's nodes, indexed from 0. Node 0 is the client, which is never killed. The others are web servers.
pub(crate) struct Nodes {
    gossip_interval: Duration,
    watcher: Cluster,
    events: Subscription,
    servers: Group,
    slots: Vec<Slot>,
    /// The names that node 0 has seen live. Only these members are shown as dead, the others as new.
    been_live: BTreeSet<String>,
}

/// A node's state across restarts.
struct Slot {
    name: String,
    address: Address,
    restarts: u64,
    /// The running node, or `None` between a kill and the restart.
    cluster: Option<Cluster>,
    /// Total traffic of all the node's runs, as of the last sample.
    traffic: Traffic,
    /// Total traffic of the runs before the current one.
    earlier: Traffic,
}

impl Nodes {
    /// Starts `count` nodes (at least one) in a ring: each node's seed is its predecessor.
    pub(crate) async fn start(count: usize, gossip_interval: Duration) -> Result<Nodes, StartError> {
        let any_port = Address::new("127.0.0.1", 0);
        let watcher = start_node(0, 0, &any_port, None, gossip_interval).await?;
        // Before the others start: on a busy machine, they join before the demo shows anything.
        let events = watcher.subscribe();
        let mut slots = vec![Slot::new(0, watcher.clone())];
        for index in 1..count {
            let seed = slots[index - 1].address.clone();
            slots.push(Slot::new(index, start_node(index, 0, &any_port, Some(&seed), gossip_interval).await?));
        }
        if let [_, .., last] = &slots[..] {
            watcher.set_seeds([&last.address])?;
        }

        let servers = watcher.group(|member| member.get(ROLE_KEY) == Some("web"));
        Ok(Nodes { gossip_interval, watcher, events, servers, slots, been_live: BTreeSet::new() })
    }

    /// Returns the seed address through which an external node can join.
    pub(crate) fn seed(&self) -> Address {
        self.watcher.id().gossip_advertise_addr().clone()
    }

    /// Returns node 0's events since its start.
    pub(crate) fn events(&mut self) -> &mut Subscription {
        &mut self.events
    }

    /// Publishes `number` on the node at `index`. Does nothing if that node is down.
    pub(crate) fn write(&self, index: usize, number: u64) -> Result<(), WriteError> {
        let Some(cluster) = self.slots.get(index).and_then(|slot| slot.cluster.as_ref()) else { return Ok(()) };
        cluster.set(WRITTEN_KEY, number).map(|_| ())
    }

    /// Stops a node without notifying peers, as in a crash. Returns its name if it was running.
    pub(crate) fn kill(&mut self, index: usize) -> Option<&str> {
        let slot = self.slots.get_mut(index).filter(|_| index > 0)?;
        slot.note_traffic();
        slot.cluster.take().map(|_| slot.name.as_str())
    }

    /// Restarts a killed node with the same name and a new generation, at its old gossip port if that is still free.
    pub(crate) async fn revive(&mut self, index: usize) -> Result<Option<&Cluster>, StartError> {
        let Some(seed) =
            index.checked_sub(1).and_then(|before| self.slots.get(before)).map(|slot| slot.address.clone())
        else {
            return Ok(None);
        };
        let Some(slot) = self.slots.get_mut(index) else { return Ok(None) };
        let restarts = slot.restarts + 1;
        let cluster = match start_node(index, restarts, &slot.address, Some(&seed), self.gossip_interval).await {
            // Another process may have taken the port meanwhile.
            Err(StartError::Listen { .. }) => {
                start_node(index, restarts, &Address::new("127.0.0.1", 0), Some(&seed), self.gossip_interval).await?
            }
            started => started?,
        };
        *slot = Slot { restarts, traffic: slot.traffic, earlier: slot.traffic, ..Slot::new(index, cluster) };
        Ok(slot.cluster.as_ref())
    }

    /// Returns the cluster as node 0 sees it, with each node's own traffic counters.
    pub(crate) fn view(&mut self, elapsed: Duration) -> View {
        self.slots.iter_mut().for_each(Slot::note_traffic);
        let watched = self.watcher.snapshot();
        let newly_live = watched.members.iter().filter(|member| member.liveness == Liveness::Live);
        self.been_live.extend(newly_live.map(|member| member.id.name().to_string()));
        let live: Vec<Vec<NodeId>> = self.running().map(Cluster::live_nodes).collect();
        let live_at = |is_it: &dyn Fn(&NodeId) -> bool| live.iter().filter(|ids| ids.iter().any(is_it)).count();

        let mut rows = Vec::with_capacity(self.slots.len());
        for slot in &self.slots {
            let live_at = match &slot.cluster {
                Some(cluster) => {
                    let own = cluster.id();
                    live_at(&|id| *id == own)
                }
                None => live_at(&|id| id.name() == slot.name),
            };
            rows.push(self.row(&slot.name, &watched, live_at, Some(slot.traffic)));
        }
        for member in &watched.members {
            let name = member.id.name();
            if !rows.iter().any(|row| row.name == name) {
                rows.push(self.row(name, &watched, live_at(&|id| id.name() == name), None));
            }
        }
        View { elapsed, rows, running: live.len(), servers: self.servers() }
    }

    fn servers(&self) -> Vec<Server> {
        let members = self.servers.load();
        let servers = members.iter().filter_map(|member| {
            Some(Server { name: member.name().to_owned(), address: member.get(ADDRESS_KEY)?.to_owned() })
        });
        servers.collect()
    }

    fn row(&self, name: &str, watched: &Snapshot, live_at: usize, traffic: Option<Traffic>) -> Row {
        let member = watched.member(name);
        let published = |key| member?.get(key).map(str::to_owned);
        Row {
            name: name.to_string(),
            state: match member.map(|member| member.liveness) {
                Some(Liveness::Live | Liveness::Suspect) => State::Live,
                Some(Liveness::Left) => State::Left,
                Some(Liveness::Dead) | None if self.been_live.contains(name) => State::Dead,
                Some(Liveness::Dead) | None => State::New,
            },
            role: published(ROLE_KEY),
            address: published(ADDRESS_KEY),
            live_at,
            keys: member.map_or(0, |member| member.state.len()),
            traffic,
        }
    }

    /// Returns whether every running node holds the current key-values of every running node.
    pub(crate) fn have_converged(&self) -> bool {
        let snapshots: Vec<Snapshot> = self.running().map(Cluster::snapshot).collect();
        snapshots.iter().all(|owner| {
            let own = state_of(owner, &owner.self_id);
            snapshots.iter().all(|replica| same_key_values(own, state_of(replica, &owner.self_id)))
        })
    }

    /// Stops all nodes concurrently and waits for them.
    pub(crate) async fn shutdown(self) {
        let mut stopping: JoinSet<()> = JoinSet::new();
        for cluster in self.slots.into_iter().filter_map(|slot| slot.cluster) {
            stopping.spawn(async move {
                cluster.shutdown().await;
            });
        }
        stopping.join_all().await;
    }

    /// Returns the running nodes in index order.
    pub(crate) fn running(&self) -> impl Iterator<Item = &Cluster> {
        self.slots.iter().filter_map(|slot| slot.cluster.as_ref())
    }
}

impl Slot {
    fn new(index: usize, cluster: Cluster) -> Slot {
        let address = cluster.id().gossip_advertise_addr().clone();
        Slot {
            name: name(index),
            address,
            restarts: 0,
            cluster: Some(cluster),
            traffic: Traffic::default(),
            earlier: Traffic::default(),
        }
    }

    fn note_traffic(&mut self) {
        if let Some(cluster) = &self.cluster {
            let stats = cluster.stats().driver;
            self.traffic = Traffic {
                sent_bytes: self.earlier.sent_bytes + stats.bytes_sent,
                received_bytes: self.earlier.received_bytes + stats.bytes_received,
            };
        }
    }
}

/// Returns the name for a zero-based index: `node1` for 0.
fn name(index: usize) -> String {
    format!("node{}", index + 1)
}

async fn start_node(
    index: usize,
    restarts: u64,
    listen: &Address,
    seed: Option<&Address>,
    gossip_interval: Duration,
) -> Result<Cluster, StartError> {
    let builder = Cluster::builder(name(index)).key_value(EXAMPLE_KEY, (index + 1).to_string());
    let builder = if index == 0 {
        builder.key_value(ROLE_KEY, "client")
    } else {
        let address = format!("10.0.0.{}:{}", index + 1, FIRST_PORT + restarts % 10);
        builder.key_value(ROLE_KEY, "web").key_value(ADDRESS_KEY, address)
    };

    builder
        .cluster_id(CLUSTER_ID)
        .allow_plaintext(!cfg!(feature = "key"))
        .listen(listen)
        .seeds(seed)
        .gossip_interval(gossip_interval)
        .shutdown_timeout(SHUTDOWN_TIMEOUT)
        .config(move |config| detector::tune(&mut config.failure_detector, gossip_interval))
        .start()
        .await
}

fn state_of<'a>(snapshot: &'a Snapshot, id: &NodeId) -> Option<&'a NodeState> {
    snapshot.get(id).map(|member| &*member.state)
}

fn same_key_values(own: Option<&NodeState>, copy: Option<&NodeState>) -> bool {
    let (Some(own), Some(copy)) = (own, copy) else { return false };
    // Compare field by field, because `VersionedValue` also holds a local timestamp.
    let parts = |state: &NodeState| -> Vec<_> {
        state.iter().map(|(key, value)| (key.to_string(), value.value.clone(), value.version)).collect()
    };
    parts(own) == parts(copy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nodes_are_not_converged_before_gossiping() {
        let long = Duration::from_mins(10);
        let lone = Nodes::start(1, long).await.unwrap();
        assert!(lone.have_converged());
        lone.shutdown().await;

        let mut silent = Nodes::start(3, long).await.unwrap();
        assert!(!silent.have_converged());
        let view = silent.view(Duration::ZERO);
        assert_eq!((view.rows.len(), view.running, view.is_whole(3)), (3, 3, false));
        assert_eq!([0, 1, 2].map(|row| view.rows[row].state), [State::Live, State::New, State::New]);
        silent.shutdown().await;
    }

    #[tokio::test]
    async fn demo_spares_the_watcher_and_revives_with_new_generation() {
        let mut nodes = Nodes::start(2, Duration::from_mins(10)).await.unwrap();
        assert_eq!(nodes.kill(0), None);
        let first = nodes.slots[1].cluster.as_ref().unwrap().id().clone();
        assert_eq!(nodes.kill(1), Some("node2"));
        assert_eq!(nodes.view(Duration::ZERO).running, 1);
        nodes.write(1, 7).unwrap();
        let second = nodes.revive(1).await.unwrap().unwrap().clone();
        assert!(second.id().generation_id() > first.generation_id());
        assert_eq!(second.id().name(), first.name());
        nodes.shutdown().await;
    }
}
