//! Waiting for a state of the cluster.

use std::future::{Future, pending, poll_fn};
use std::panic::Location;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::internal::compact;
use tidings_core::{Conflict, Instant, Liveness, MAX_COPIES, Member, Node, NodeId, Snapshot};

use super::Cluster;
use crate::error::wait::WaitError;
use crate::node::live::{live, live_value, live_values};
use crate::node::milestones::Milestone;
use crate::node::stale::{Interest, Stale};
use crate::runtime::deadline::MAX_TIMEOUT;

/// How often a wait for copies repeats its request, which the core drops after 2 s.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// # Waiting
///
/// These methods check the current state first, and wake only for what they wait for. Pass `Duration::MAX` to wait
/// without a limit. It is safe to drop their futures.
///
/// ```
/// # use std::time::Duration;
/// # use tidings_driver::{Cluster, Runtime, WaitError};
/// # async fn example<R: Runtime>(cluster: &Cluster<R>) -> Result<(), WaitError> {
/// let patience = Duration::from_secs(30);
/// cluster.wait_for_members(3, patience).await?;
/// let (leader, address) = cluster.wait_for_key(None, "leader-at", patience).await?;
/// println!("{} leads, at {address}", leader.name());
/// # Ok(())
/// # }
/// ```
impl<R> Cluster<R> {
    /// Waits until `condition` returns `true` for a snapshot of the cluster, and returns that snapshot. The condition
    /// is checked when members or their keys change, but not merely because time passes. Each check takes a
    /// [`snapshot`](Cluster::snapshot), so prefer the other waits in a large cluster.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error names the source line of this call.
    #[track_caller]
    pub fn wait_for(
        &self,
        mut condition: impl FnMut(&Snapshot) -> bool + Send,
        timeout: Duration,
    ) -> impl Future<Output = Result<Snapshot, WaitError>> + Send {
        let caller = Location::caller();
        let satisfied = async move {
            loop {
                // Register the listener before checking the state, so that no change is missed.
                let change = self.shared().bus.changes.listen();
                let snapshot = self.snapshot();
                if condition(&snapshot) {
                    return snapshot;
                }
                drop(snapshot);
                change.await;
            }
        };
        let explain = move |snapshot: &Snapshot| (format!("the condition at {caller}"), describe(&snapshot.members));
        self.within_and_in_groups(timeout, satisfied, explain)
    }

    /// Waits until at least `count` members are live, including this node, and returns them in order of name. Their
    /// key-values may arrive a moment later: see [`wait_for_key`](Cluster::wait_for_key).
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error lists the members and their states.
    pub async fn wait_for_members(&self, count: usize, timeout: Duration) -> Result<Vec<NodeId>, WaitError> {
        let enough =
            self.find(Interest::default(), |node, _, _| Some(node.live_nodes()).filter(|live| live.len() >= count));
        let explain = |snapshot: &Snapshot| (format!("{count} live members"), describe(&snapshot.members));

        let mut live = self.within_and_in_groups(timeout, enough, explain).await?;
        compact::sort_by(&mut live, Ord::cmp);
        Ok(live)
    }

    /// Waits until a live member has `key`, and returns the member and the value. Pass a name to wait for one
    /// member's key, or `None` to accept any member, including this node.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error lists the members and their states.
    pub async fn wait_for_key(
        &self,
        name: impl Into<Option<&str>> + Send,
        key: &str,
        timeout: Duration,
    ) -> Result<(NodeId, Arc<str>), WaitError> {
        let name = name.into();
        let interest = Interest { member: name.map(str::to_owned), ..Interest::key(key) };
        let with_key = self.find(interest, |node, now, stale| match name {
            Some(name) => live_value(&node.member(now, name)?, key),
            None => live_values(node, now, stale, key).pop_first(),
        });

        let explain = |snapshot: &Snapshot| {
            let of = name.map_or_else(|| "any live member".to_owned(), |name| format!("{name:?}"));
            (format!("key {key:?} of {of}"), describe(&snapshot.members))
        };
        self.within_and_in_groups(timeout, with_key, explain).await
    }

    /// Waits until this node has caught up with the cluster: it holds each live member's key-values at least up to the
    /// version that a synced member held when this node joined. Call it before serving requests that depend on other
    /// members' keys.
    ///
    /// - Nodes that start together and find no synced member form a cluster after two rounds.
    /// - A node without seeds, or whose seeds all lead to itself, is synced at once. If it
    ///   [remembers members](crate::Builder::remember_members), it asks them first, for up to a minute.
    /// - A node that no seed answers is not synced, because it may be cut off. So the first node of a cluster with several
    ///   seeds waits for the second: start them together, or serve alone after the timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error says what is missing.
    pub async fn wait_until_synced(&self, timeout: Duration) -> Result<(), WaitError> {
        self.within_and_in_groups(timeout, self.shared().reach(Milestone::Synced), |snapshot| {
            self.explain_sync(snapshot)
        })
        .await
    }

    /// Waits until this node is synced and has the members that
    /// [`fetch_ended_within`](crate::Builder::fetch_ended_within) asks for, with their key-values. Without that setting,
    /// it equals [`wait_until_synced`](Cluster::wait_until_synced).
    ///
    /// Any one member may be too new to know them. So the node asks each live member that it can dial, up to 16, and one
    /// in each round. Key-values that exceed its limits, or that no member serves, are not awaited.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops.
    pub async fn wait_for_ended_members(&self, timeout: Duration) -> Result<(), WaitError> {
        let explain = |snapshot: &Snapshot| {
            if self.is_synced() {
                ("the members that ended before this node started".to_owned(), describe(&snapshot.members))
            } else {
                self.explain_sync(snapshot)
            }
        };
        self.within_and_in_groups(timeout, self.shared().reach(Milestone::FetchedEnded), explain).await
    }

    /// Waits until the node has stopped and its port is free, without stopping it. Use it to end a task together with the
    /// node. The borrowed handle keeps the node running, so only [`leave`](Cluster::leave) or
    /// [`shutdown`](Cluster::shutdown) ends this wait.
    pub async fn wait_until_stopped(&self) {
        self.shared().lifecycle.stopped.wait().await;
    }

    /// Waits until three other live members, or all if there are fewer, have confirmed that they hold `version` of this
    /// node's keys. [`set`](Cluster::set) and [`write`](Cluster::write) return that version. Waiting after each write
    /// limits a writer to the rate at which the cluster replicates.
    ///
    /// The wait goes on while this node is not synced, is [isolated](tidings_core::EventKind::Isolated), or is alone. So
    /// success means that a copy exists, except on a node that is alone and has no seed but itself. To require a
    /// number of copies, use [`wait_for_copies`](Cluster::wait_for_copies).
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error says which version is replicated.
    pub async fn wait_until_replicated(&self, version: u64, timeout: Duration) -> Result<(), WaitError> {
        let explain = |snapshot: &Snapshot| self.explain_replication(snapshot, version);
        self.within(timeout, self.shared().reach(Milestone::Replicated { version }), explain).await
    }

    /// Waits until `count` other live members have confirmed that they hold this node's keys up to `version`, which
    /// [`set`](Cluster::set) and [`write`](Cluster::write) return. The count is 1 to [`MAX_COPIES`], and is never lowered:
    /// with too few members, the wait goes on until more join.
    ///
    /// Members keep their copies in memory until they forget this node. **A restart under the same name erases them**, so
    /// keep what must outlive that in the shared map. A copy may lack a key that was written again after `version`, until
    /// the newer value arrives.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use tidings_driver::{Cluster, Runtime};
    /// # async fn example<R: Runtime>(cluster: &Cluster<R>) -> Result<(), Box<dyn std::error::Error>> {
    /// let version = cluster.set("checkpoint", 4_711)?;
    /// cluster.wait_for_copies(version, 2, Duration::from_secs(5)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if the count is out of range, the timeout passes or the node stops. The write is not undone, and
    /// may still spread.
    pub async fn wait_for_copies(&self, version: u64, count: usize, timeout: Duration) -> Result<(), WaitError> {
        if !(1..=MAX_COPIES).contains(&count) {
            return Err(WaitError::InvalidCount { count });
        }
        let shared = self.shared();

        let explain = |snapshot: &Snapshot| self.explain_copies(snapshot, version, count);
        let keep_asking = async {
            while !shared.lifecycle.stopped.is_raised() {
                shared.with_node(|node, now| node.ask_for_copies(now, version, count));
                shared.by(shared.clock.after(ASK_AGAIN_AFTER), pending::<()>()).await;
            }
            pending().await
        };
        or(self.within(timeout, shared.reach(Milestone::Copies { count, version }), explain), keep_asking).await
    }

    /// The highest count for which [`wait_for_copies`](Cluster::wait_for_copies) would return at once, or 0. More members
    /// may hold `version` without having confirmed it.
    pub fn copies(&self, version: u64) -> usize {
        self.shared().read(|node, _| node.copies(version))
    }

    /// Returns whether [`wait_until_synced`](Cluster::wait_until_synced) would return at once.
    pub fn is_synced(&self) -> bool {
        self.shared().read(|node, _| node.is_synced())
    }

    /// The version of the latest change of this node's own keys.
    pub fn version(&self) -> u64 {
        self.shared().read(|node, _| node.version())
    }

    /// The highest version for which [`wait_until_replicated`](Cluster::wait_until_replicated) would return at once.
    /// That is 0 while this node is not synced, or is isolated.
    pub fn replicated_version(&self) -> u64 {
        self.shared().read(|node, _| node.replicated_version())
    }

    /// The number of versions that live members have reportedly written and this node does not hold yet.
    pub fn versions_behind(&self) -> u64 {
        self.shared().read(|node, _| node.versions_behind())
    }

    /// Returns what `wait_until_synced` awaited and what it found, for its error.
    fn explain_sync(&self, snapshot: &Snapshot) -> (String, String) {
        let awaited = match self.versions_behind() {
            0 if live(snapshot).count() > 1 => "the key-values that a synced member holds".to_owned(),
            0 if self.shared().read(|node, _| self.shared().is_sole_seed(node)) => {
                "an answer from a remembered member (the node gives them a minute)".to_owned()
            }
            0 => "the list of members from a seed (the first node of a cluster waits for a second one)".to_owned(),
            behind => format!("{behind} versions of other members' key-values"),
        };
        (awaited, describe(&snapshot.members))
    }

    /// Returns what `wait_until_replicated` awaited and what it found, for its error.
    fn explain_replication(&self, snapshot: &Snapshot, version: u64) -> (String, String) {
        let written = self.version();
        let replicated = self.replicated_version();
        let obstacle = if !self.is_synced() {
            "this node is not synced; "
        } else if self.reachable_ratio() < 0.5 {
            "this node is isolated; "
        } else {
            ""
        };
        let found = format!("{obstacle}this node has written version {written}, and {replicated} is replicated");
        (format!("the replication of version {version}"), format!("{found}; {}", describe(&snapshot.members)))
    }

    /// Returns what `wait_for_copies` awaited and what it found, for its error.
    fn explain_copies(&self, snapshot: &Snapshot, version: u64, count: usize) -> (String, String) {
        let noun = if count == 1 { "copy" } else { "copies" };
        let found = format!("{} confirmed, and this node has written version {}", self.copies(version), self.version());
        (format!("{count} {noun} of version {version}"), format!("{found}; {}", describe(&snapshot.members)))
    }

    /// Calls `look` with the locked node whenever members of `interest` are stale, until there is a result.
    async fn find<T>(&self, interest: Interest, look: impl Fn(&Node, Instant, &Stale) -> Option<T>) -> T {
        let shared = self.shared();
        let observer = shared.bus.observers.add(interest);
        poll_fn(|context| {
            let stale = observer.take(context.waker());
            if stale.is_empty() {
                return Poll::Pending;
            }
            shared.read(|node, now| look(node, now, &stale)).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Like [`within`](Cluster::within), but uses what is left of the timeout to let the groups show the result too.
    async fn within_and_in_groups<T>(
        &self,
        timeout: Duration,
        looking: impl Future<Output = T>,
        explain: impl FnOnce(&Snapshot) -> (String, String),
    ) -> Result<T, WaitError> {
        let shared = self.shared();
        let deadline = shared.clock.after(timeout);
        let found = self.within(timeout, looking, explain).await?;
        shared.by(deadline, self.handle.groups.caught_up()).await;
        Ok(found)
    }

    /// Returns the result of `looking`, unless the timeout passes or the node stops. `explain` then says what was awaited
    /// and what was found.
    async fn within<T>(
        &self,
        timeout: Duration,
        looking: impl Future<Output = T>,
        explain: impl FnOnce(&Snapshot) -> (String, String),
    ) -> Result<T, WaitError> {
        let shared = self.shared();
        let mut looking = pin!(looking);
        loop {
            let deadline = shared.clock.after(timeout);
            if let Some(found) = shared.by(deadline, looking.as_mut()).await {
                return Ok(found);
            }
            // Keep waiting if the timeout is longer than one timer supports.
            if timeout <= MAX_TIMEOUT || shared.lifecycle.stopped.is_raised() {
                break;
            }
        }

        let (awaited, found) = explain(&self.snapshot());
        let found = found + &describe_conflicts(&self.conflicts()) + &crate::node::seeds::failures(&self.seeds());
        if shared.lifecycle.stopped.is_raised() {
            Err(WaitError::Stopped { awaited, found })
        } else {
            Err(WaitError::TimedOut { awaited, found, after: timeout })
        }
    }
}

/// Lists up to ten members with their liveness, for an error text.
fn describe(members: &[Member]) -> String {
    const MAX_LISTED: usize = 10;
    let named = members.iter().take(MAX_LISTED).map(|member| {
        let liveness = match member.liveness {
            Liveness::Live => "live",
            Liveness::Suspect => "suspected",
            Liveness::Dead => "dead",
            Liveness::Left => "left",
        };
        format!("{} ({liveness})", member.id.name())
    });

    let named = named.collect::<Vec<_>>().join(", ");
    match members.len().saturating_sub(MAX_LISTED) {
        0 => format!("members: {named}"),
        more => format!("members: {named}, and {more} more"),
    }
}

/// Names the first conflict, as the end of an error text.
fn describe_conflicts(conflicts: &[Conflict]) -> String {
    let Some(Conflict { node, other, .. }) = conflicts.first() else { return String::new() };
    let (name, one, other) = (node.name(), node.gossip_advertise_addr(), other.gossip_advertise_addr());
    let more = if conflicts.len() > 1 { format!(" (one of {} such names)", conflicts.len()) } else { String::new() };
    format!("; two processes use the name {name:?}{more}, at {one} and {other}, and count as one: give each its own")
}
