//! The handle to a running node.

mod extensions;
pub(crate) mod internal;
mod join;
#[cfg(feature = "key")]
mod key;
mod messages;
mod read;
mod streams;
#[cfg(feature = "tls-no-provider")]
mod tls;
mod wait;
pub(crate) mod weak;
mod write;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::{
    Config, ConfigError, Conflict, Dialect, ForgetError, KeptOut, Member, NodeId, NodeState, Run, Snapshot,
};

use crate::changes::Changes;
use crate::cluster::extensions::Extensions;
use crate::convert;
use crate::convert::{IntoAddress, IntoAddresses};
use crate::encryption::Encryption;
use crate::events::watch::Watch;
use crate::group::Group;
use crate::group::selector::Selector;
use crate::group::task::Groups;
use crate::last_writes::warn_of_unconfirmed_writes;
use crate::map::{SharedError, SharedMap};
use crate::names::lookups::check_seeds;
use crate::node::Shared;
use crate::node::bus::subscription::Subscription;
use crate::node::report::{LeaveReport, ShutdownReport};
use crate::node::seeds::Seed;
use crate::runtime::Runtime;
use crate::stats::ClusterStats;
use crate::stats::history::RecentExchange;
use crate::transport::port::Port;

pub use join::JoinError;
pub use messages::{Answer, Answers};
pub use write::WriteError;

/// A handle to a running member of a cluster.
///
/// Clones refer to the same node. Dropping the last one is like a crash: it stops the node and frees its port at once,
/// and peers detect a death some seconds later. Writes that no peer has yet are lost, and the node logs their keys. Call
/// [`leave`](Cluster::leave) to leave gracefully.
///
/// Async methods wait. All others work on the node's memory, not on the network, and return at once.
///
/// After a shutdown, the handle still answers from the node's last state, and rejects writes.
///
#[doc = crate::overviews::overview!(cluster)]
#[must_use = "the node stops when its last handle is dropped"]
pub struct Cluster<R> {
    handle: Arc<Handle>,
    runtime: PhantomData<fn() -> R>,
}

/// A handle to a node on any runtime; see [`Cluster::to_any`].
///
/// Its waits use the node's own clock and timers. It has all methods of a running [`Cluster`] except
/// [`set_seeds`](Cluster::set_seeds), which asks the runtime whether it can look up SRV records.
pub type AnyCluster = Cluster<AnyRuntime>;

/// Takes the place of the runtime's type in an [`AnyCluster`]. It is not a [`Runtime`], so no node can start on it.
#[derive(Clone, Copy, Debug)]
pub enum AnyRuntime {}

/// The state shared by all clones of a handle. Dropping it stops the node.
struct Handle {
    shared: Arc<Shared>,
    port: Arc<Port>,
    groups: Arc<Groups>,
    map: Option<SharedMap>,
    extensions: Extensions,
}

/// Makes the core leave when it is dropped, so that a cancelled [`Cluster::leave`] has left too.
struct Departure<'a>(&'a Shared);

impl Drop for Departure<'_> {
    fn drop(&mut self) {
        self.0.with_node(|node, now| {
            node.leave(now);
            // No event says that this node is no longer live.
            self.0.bus.observers.mark_everyone();
        });
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        if !self.shared.lifecycle.stopping.is_raised() {
            warn_of_unconfirmed_writes(&self.shared, "await leave() or shutdown() before dropping the last handle");
        }
        if !self.shared.lifecycle.closing.is_raised() {
            self.groups.abandon();
        }
        self.shared.lifecycle.orphaned.raise();
        self.shared.lifecycle.abort();
        self.port.free();
    }
}

impl<R> Cluster<R> {
    pub(crate) fn new(shared: Arc<Shared>, port: Arc<Port>, groups: Arc<Groups>, map: Option<SharedMap>) -> Cluster<R> {
        let handle = Handle { shared, port, groups, map, extensions: Extensions::default() };
        Cluster { handle: Arc::new(handle), runtime: PhantomData }
    }

    /// Returns another handle to this node, whose type does not name the runtime. A library that stores it need not be
    /// generic. Like a clone, it keeps the node running.
    pub fn to_any(&self) -> AnyCluster {
        Cluster { handle: Arc::clone(&self.handle), runtime: PhantomData }
    }

    /// Returns this node's one value of the type `T`, and creates it on first use. A crate that builds on tidings keeps
    /// its state for each node there, under a private type.
    ///
    /// The node keeps the value until its last handle is dropped. So the value must not own a `Cluster`, or the node
    /// would run for ever.
    #[must_use]
    pub fn extension<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.handle.extensions.get_or_default()
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.handle.shared
    }

    /// The node's name, as given to [`builder`](Cluster::builder).
    #[must_use]
    pub fn name(&self) -> &str {
        self.shared().id.name()
    }

    /// The node's identity, including the address that others dial. If you gave port 0, it contains the actual port. It
    /// changes with [`set_advertise_addr`](Cluster::set_advertise_addr).
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.shared().read(|node, _| node.id().clone())
    }

    /// The current time of the node's own clock, for comparison with the instants in snapshots, values and queries.
    #[must_use]
    pub fn now(&self) -> tidings_core::Instant {
        self.shared().read(|_, now| now)
    }

    /// A random number drawn at the start. It distinguishes two processes with the same identity.
    #[must_use]
    pub fn run(&self) -> Run {
        self.shared().read(|node, _| node.run())
    }

    /// The node's protocol settings.
    #[must_use]
    pub fn config(&self) -> Config {
        self.shared().read(|node, _| node.config().clone())
    }

    /// The address that the node listens on. If you gave port 0, it contains the actual port.
    #[must_use]
    pub fn local_addr(&self) -> SocketAddr {
        self.shared().local_addr
    }

    /// All members and their key-values at one moment.
    ///
    /// This locks the node and builds a [`Member`] of 250 bytes for each, which takes about 16 µs for 100 members and
    /// 0.6 ms for 1,000. Key-values are shared, not copied. To look up members for each request, use a
    /// [`group`](Cluster::group).
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.shared().read(|node, now| node.snapshot(now))
    }

    /// The members that this node considers live, starting with itself.
    #[must_use]
    pub fn live_nodes(&self) -> Vec<NodeId> {
        self.shared().read(|node, _| node.live_nodes())
    }

    /// The members that have fallen silent, and those not yet heard from often enough to count as live.
    #[must_use]
    pub fn dead_nodes(&self) -> Vec<NodeId> {
        self.shared().read(|node, _| node.dead_nodes())
    }

    /// The members that have left gracefully.
    #[must_use]
    pub fn left_nodes(&self) -> Vec<NodeId> {
        self.shared().read(|node, _| node.left_nodes())
    }

    /// A member's key-values as known to this node, which may itself be that member.
    #[must_use]
    pub fn node_state(&self, id: &NodeId) -> Option<Arc<NodeState>> {
        self.shared().read(|node, _| node.node_state(id).cloned())
    }

    /// How strongly a member is suspected of being dead: see [`Member::phi`](tidings_core::Member::phi).
    #[must_use]
    pub fn phi(&self, id: &NodeId) -> Option<f64> {
        self.shared().read(|node, now| node.phi(now, id))
    }

    /// The dialect that the cluster currently speaks; see [`Builder::dialect`](crate::Builder::dialect).
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.shared().read(|node, _| node.dialect())
    }

    /// The fraction of known members that are still live, from 0 to 1, as of the last round. Members that left or
    /// were forgotten do not count, nor does this node. It is 1 if no other member was known. Below 0.5, this node is
    /// cut off from most of its cluster, or most of the cluster is down;
    /// [`EventKind::Isolated`](tidings_core::EventKind::Isolated) reports this.
    ///
    /// A dead member counts only for a minute (60 rounds, if that is longer), and for as long as the value is below 0.5.
    /// **Do not use this as a quorum:** after a partition, both sides can return to 1.
    #[must_use]
    pub fn reachable_ratio(&self) -> f64 {
        self.shared().read(|node, _| node.reachable_ratio())
    }

    /// Returns whether this node sends short exchanges over UDP. It still uses TCP for members that UDP does not reach.
    #[must_use]
    #[doc(hidden)]
    pub fn uses_datagrams(&self) -> bool {
        self.shared().read(|node, _| node.uses_datagrams())
    }

    /// All counters since the node started.
    #[must_use]
    pub fn stats(&self) -> ClusterStats {
        let shared = self.shared();
        ClusterStats {
            core: shared.read(|node, _| *node.stats()),
            driver: shared.driver_stats(),
            events: shared.bus.stats(),
            hooks: shared.counters.hooks.read(),
        }
    }

    /// The last exchanges that ended, up to 256, oldest first: the peer, the outcome, the duration and the bytes.
    #[must_use]
    pub fn recent_exchanges(&self) -> Vec<RecentExchange> {
        self.shared().history.recent()
    }

    /// The seeds and the outcome of the last attempt to reach each.
    #[must_use]
    pub fn seeds(&self) -> Vec<Seed> {
        let shared = self.shared();
        shared.read(|node, _| shared.seeds_of(node))
    }

    /// The names that are currently in use by two running processes.
    #[must_use]
    pub fn conflicts(&self) -> Vec<Conflict> {
        self.shared().read(|node, now| node.conflicts(now))
    }

    /// How long this node's oldest unconfirmed write has been waiting for another node to confirm it. `None` if there
    /// is none. While no other node is live, the time keeps growing.
    #[must_use]
    pub fn unconfirmed_for(&self) -> Option<Duration> {
        self.shared().read(|node, now| node.unconfirmed_for(now))
    }

    /// Returns how long this node has been CPU-starved, or `None` if it is not.
    ///
    /// A node is CPU-starved (*busy* in the API) when its timers run late, because of a CPU limit, a full host or a
    /// blocked executor. It then gossips less and waits longer before it declares a member dead, and its peers wait
    /// longer for it. See [`Node::busy_since`](tidings_core::Node::busy_since) for the thresholds, and
    /// [`Member::busy_for`](tidings_core::Member::busy_for) for other members.
    #[must_use]
    pub fn busy_for(&self) -> Option<Duration> {
        self.shared().read(|node, now| node.busy_since(now).map(|since| now.saturating_duration_since(since)))
    }

    /// Returns how long this node has been throttled, or `None` if it is not.
    ///
    /// A node is throttled while one of its links seems full. It then gossips less, so writes may spread slowly; see
    /// [`Node::throttled_since`](tidings_core::Node::throttled_since).
    #[must_use]
    pub fn throttled_for(&self) -> Option<Duration> {
        self.shared().read(|node, now| node.throttled_since(now).map(|since| now.saturating_duration_since(since)))
    }

    /// Returns how long this node has been congested, or `None` if it is not.
    ///
    /// A node is congested while gossip seems to overfill one of its links. It then gossips less, and waits longer before
    /// it declares a member dead; see [`Node::congested_since`](tidings_core::Node::congested_since).
    #[must_use]
    pub fn congested_for(&self) -> Option<Duration> {
        self.shared().read(|node, now| node.congested_since(now).map(|since| now.saturating_duration_since(since)))
    }

    /// Returns the live member whose newer key-values this node has lacked for longest, and the time since any of them
    /// arrived. Returns `None` if nothing is missing, or while the cluster speaks aiocluster's dialect.
    ///
    /// A short delay is normal. A long one suggests that packets with large values are lost, for example because of the
    /// path's MTU.
    #[must_use]
    pub fn missing_key_values(&self) -> Option<(NodeId, Duration)> {
        self.shared().read(|node, now| node.missing_key_values(now))
    }

    /// Returns the live members whose key-values are incomplete here because they exceed one of this node's limits, in
    /// order of name. The rest arrives as soon as there is capacity.
    #[must_use]
    pub fn kept_out(&self) -> Vec<KeptOut> {
        self.shared().read(|node, now| node.kept_out(now))
    }

    /// Returns the kind of encryption on the connections that this node opens.
    #[must_use]
    pub fn encryption(&self) -> Encryption {
        self.shared().protection.encryption()
    }

    /// Returns whether anyone who can reach this node's port can join the cluster: the node has neither a key nor TLS,
    /// still accepts plaintext beside its key, or requires no client certificate.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.shared().protection.is_open()
    }

    /// Removes a dead node before its grace period ends, with its key-values. This also releases its name, so that a
    /// node with another certificate can use it. A name stays bound to its certificate even after the node itself is
    /// gone; to release it then, pass any id with that name.
    ///
    /// Call this on every node: each node forgets for itself. The node does not come back through peers that still
    /// remember it, only if it runs again.
    ///
    /// # Errors
    ///
    /// Returns an error if a node with this name is live, or if neither the node nor its name is known. Nothing
    /// changes in that case.
    pub fn forget(&self, id: &NodeId) -> Result<(), ForgetError> {
        crate::remembered::forget(self.shared(), id)
    }

    /// Changes the address that the node advertises, for example after its machine got a new one, and returns the new
    /// identity. The generation increases by one; the run and the key-values stay the same. The listening address
    /// does not change, so listen on all interfaces if addresses come and go. A node that has
    /// [chosen its address](crate::Builder::advertise) no longer moves by itself once you give it another.
    ///
    /// Peers that run tidings do not report a death. They accept the new address at once if both sides use TLS, and
    /// otherwise once the old address has been silent for about as long as a death takes. All of them, and this node,
    /// emit [`EventKind::NodeMoved`](tidings_core::EventKind::NodeMoved). aiocluster peers see a new node join and the
    /// old one die.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is invalid. A node that [has to stay](crate::Builder::allow_plaintext) on loopback
    /// accepts only loopback addresses and `localhost`. Nothing changes after an error.
    pub fn set_advertise_addr<Via>(&self, address: impl IntoAddress<Via>) -> Result<NodeId, ConfigError> {
        self.shared().move_to(address.into_address()?)
    }

    /// When the first certificate in the node's own chain expires. After that, peers reject the node. `None` without
    /// TLS, or if you supplied your own rustls configurations. The node logs a warning in the last tenth of the
    /// certificate's lifetime, at most 30 days ahead.
    #[must_use]
    pub fn certificate_expiry(&self) -> Option<std::time::SystemTime> {
        self.shared().protection.tls()?.certificate_expiry()
    }

    /// Returns the current state and a stream of all events after it, with no gap in between.
    pub fn subscribe(&self) -> Subscription {
        Subscription::new(self.shared(), None)
    }

    /// Like [`subscribe`](Cluster::subscribe), but reports only key changes whose key begins with `prefix`. The
    /// snapshot and all other events are complete.
    pub fn subscribe_prefix(&self, prefix: impl Into<String>) -> Subscription {
        Subscription::new(self.shared(), Some(prefix.into()))
    }

    /// Returns the live members for which `condition` returns `true`, including this node and suspects. The node keeps the
    /// group current, and [reading it](Group::load) is cheap.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use tidings_driver::{Cluster, Runtime};
    /// # fn example<R: Runtime>(cluster: &Cluster<R>) {
    /// let caches = cluster.group(|member| member.get("cache").is_some()).hold(Duration::from_secs(3_600));
    ///
    /// // For each request:
    /// if let Some(cache) = caches.load().owners("user:42", 1).first() {
    ///     println!("ask {:?}", cache.get("cache"));
    /// }
    /// # }
    /// ```
    pub fn group(&self, condition: impl Fn(&Member) -> bool + Send + Sync + 'static) -> Group {
        Group::new(self.shared(), &self.handle.groups, Selector::new(condition))
    }

    /// Returns the map of keys that any participant may write. It may not be [open](SharedMap::wait_until_open) yet.
    ///
    /// # Errors
    ///
    /// Returns [`SharedError::Disabled`] if the node was started without
    /// [`Builder::shared_map`](crate::Builder::shared_map).
    pub fn shared_map(&self) -> Result<SharedMap, SharedError> {
        self.handle.map.clone().ok_or(SharedError::Disabled)
    }

    /// The ended members that any group or stream of changes on this node [holds](Group::hold), in order of name.
    #[must_use]
    pub fn held_members(&self) -> Vec<NodeId> {
        self.handle.groups.held().unwrap_or_default().into_iter().collect()
    }

    /// Returns a stream of the live members that are added, updated and removed, among those for which `condition`
    /// returns `true`. Use it to keep one connection, or other state, for each member.
    ///
    /// The stream begins with the present members, including this node and suspects. It reports a restart as a removal
    /// and an addition, and it never lags. The condition is checked when a member's keys or liveness change, but not
    /// merely because time passes.
    ///
    /// The task that reads the stream runs the condition, as it would run an iterator's filter. So a panic there
    /// reaches that task, and does not affect the node. With [`hold`](Changes::hold), it is treated as in a group.
    ///
    /// ```
    /// # use tidings_driver::{Change, Cluster, Runtime};
    /// # async fn example<R: Runtime>(cluster: &Cluster<R>) {
    /// let mut servers = cluster.changes(|member| member.get("address").is_some()).keys(["address"]);
    /// while let Some(change) = servers.next().await {
    ///     match change {
    ///         Change::Added(new) | Change::Updated { new, .. } => println!("connect to {:?}", new.get("address")),
    ///         Change::Removed(old) => println!("disconnect from {}", old.name()),
    ///     }
    /// }
    /// # }
    /// ```
    pub fn changes(&self, condition: impl Fn(&Member) -> bool + Send + Sync + 'static) -> Changes {
        Changes::new(self.shared(), &self.handle.groups, Selector::new(condition))
    }

    /// Watches the set of live nodes, starting with this one. To filter them, use a [`group`](Cluster::group).
    pub fn watch_live_nodes(&self) -> Watch<Vec<NodeId>> {
        Watch::live_nodes(self.shared())
    }

    /// Watches the values of `key` across all live members. Members without the key are left out. Writes of other
    /// keys cost the watch nothing.
    pub fn watch_key(&self, key: impl Into<String>) -> Watch<BTreeMap<NodeId, Arc<str>>> {
        Watch::key(self.shared(), key.into())
    }

    /// Notifies peers that the node is leaving, then shuts it down. Peers report it as left, not as dead.
    ///
    /// This takes at most the builder's `leave_timeout` plus its `shutdown_timeout`. If you drop the future, the node
    /// has left but keeps running until it is shut down or its last handle is dropped.
    ///
    /// A participant in the [`SharedMap`] first waits until one that stays has its entries. It waits while that makes
    /// progress, and gives up after a second without any. [`LeaveReport::shared_map`] has the result.
    ///
    /// Once peers are notified, open exchanges get `detection.probe_timeout` (500 ms) to finish.
    pub async fn leave(&self) -> LeaveReport {
        let shared = self.shared();
        if self.is_running() {
            let deadline = shared.clock.after(shared.timeouts.leave);
            let is_first_call = shared.with_node(|_, _| {
                let was_leaving = shared.lifecycle.leaving.is_raised();
                shared.lifecycle.leaving.raise();
                !was_leaving
            });
            if is_first_call {
                let _departure = Departure(shared);
                if let Some(map) = &self.handle.map {
                    map.leave().await;
                }
            }
            let finished = or(shared.lifecycle.left.wait(), shared.lifecycle.stopping.wait());
            shared.by(deadline, finished).await;
        }

        let farewell = shared.lifecycle.farewell.get().copied();
        let shutdown = self.shutdown().await;
        let timed_out = farewell.is_none_or(|farewell| farewell.missing > 0);
        let shared_map = self.handle.map.as_ref().map(SharedMap::handover);
        LeaveReport { notified: farewell.map_or(0, |farewell| farewell.notified), timed_out, shared_map, shutdown }
    }

    /// Stops the node without a farewell, so peers declare it dead some seconds later.
    ///
    /// From this call on, the node rejects writes. If another member is live, the node first hands its pending writes
    /// over, for at most a second; [`ShutdownReport::handed_over`] says whether it did. It then finishes the open
    /// exchanges, and delivers the remaining events to the builder's hooks. All this takes at most the builder's
    /// `shutdown_timeout`, and goes on if you drop the future. The port is free when this returns. Further calls wait
    /// for the same shutdown.
    ///
    /// A call inside a hook does not wait for the hooks. If the node's runtime hangs, the node stops as in a crash, a
    /// tenth of a second after the timeout.
    ///
    /// It does not wait for subscriptions. Their remaining events can still be read, after which the streams end. If
    /// a task of yours reads them, wait for that task to finish.
    pub async fn shutdown(&self) -> ShutdownReport {
        let shared = self.shared();
        let lifecycle = &shared.lifecycle;
        lifecycle.closing.raise();

        let end = if shared.hook_watch.is_inside() { &lifecycle.awaits_hooks } else { &lifecycle.stopped };
        if shared.unless_hung(shared.clock.after(shared.timeouts.shutdown), end.wait()).await.is_none() {
            // A task that has been stalled still completes the recording.
            shared.by(shared.clock.after(shared.time_for_recording()), end.wait()).await;
            self.handle.port.free();
            shared.mark_stopped();
        }
        lifecycle.report()
    }

    /// Returns whether the node is running. `false` as soon as a shutdown begins.
    #[must_use]
    pub fn is_running(&self) -> bool {
        !self.shared().lifecycle.closing.is_raised()
    }
}

impl<R: Runtime> Cluster<R> {
    /// Replaces the seeds from the next round on. Accepts the same forms as [`Builder::seed`](crate::Builder::seed).
    ///
    /// # Errors
    ///
    /// Returns an error if the builder would refuse an address. The seeds then stay as they were.
    pub fn set_seeds<A>(&self, seeds: impl IntoAddresses<A>) -> Result<(), ConfigError> {
        let shared = self.shared();
        let seeds = convert::seeds(seeds.into_addresses(), shared.seed_port)?;
        check_seeds::<R>(&seeds)?;
        shared.with_node(|node, now| {
            node.set_seeds(seeds)?;
            shared.seeds.keep(node.seeds());
            let is_first = shared.is_first(node);
            node.set_first(now, is_first);
            Ok(())
        })
    }
}

impl<R> Clone for Cluster<R> {
    fn clone(&self) -> Cluster<R> {
        Cluster { handle: Arc::clone(&self.handle), runtime: PhantomData }
    }
}

impl<R> fmt::Debug for Cluster<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("id", &self.id())
            .field("local_addr", &self.local_addr())
            .field("running", &self.is_running())
            .finish_non_exhaustive()
    }
}
