//! Waiting for a state of the cluster.

use std::fmt;
use std::future::{Future, pending};
use std::panic::Location;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::{Liveness, MAX_COPIES, Member, NodeId, Snapshot};

use super::Cluster;
use crate::runtime::Runtime;
use crate::runtime::deadline::LONGEST_TIMEOUT;

/// How often a wait for copies repeats its request, which the core drops after 2 s.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// Why a wait ended without its result.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitError {
    /// The timeout passed.
    TimedOut {
        /// The awaited condition.
        awaited: String,
        /// The members at the end of the wait, and the seeds that could not be reached.
        found: String,
        /// The timeout.
        after: Duration,
    },
    /// The node stopped, so its view no longer changes.
    Stopped {
        /// The awaited condition.
        awaited: String,
        /// The members at the end of the wait, and the seeds that could not be reached.
        found: String,
    },
    /// [`wait_for_copies`](Cluster::wait_for_copies) got a count outside 1 to [`MAX_COPIES`], and did not wait.
    InvalidCount {
        /// The count.
        count: usize,
    },
}

impl fmt::Display for WaitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WaitError::TimedOut { awaited, found, after } => {
                write!(f, "timed out after {after:?} waiting for {awaited}; {found}")
            }
            WaitError::Stopped { awaited, found } => {
                write!(f, "the node stopped while waiting for {awaited}; {found}")
            }
            WaitError::InvalidCount { count } => write!(f, "count is {count}; wait for 1 to {MAX_COPIES} copies"),
        }
    }
}

impl std::error::Error for WaitError {}

/// # Waiting
///
/// These methods check the current state first, and check again after every change. Pass `Duration::MAX` to wait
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
impl<R: Runtime> Cluster<R> {
    /// Waits until `condition` returns `true` for a snapshot of the cluster, and returns that snapshot. The condition
    /// is checked when members or their keys change, but not merely because time passes.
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
        self.until(
            timeout,
            move |snapshot| if condition(&snapshot) { Some(snapshot) } else { None },
            move |snapshot| (format!("the condition at {caller}"), describe(&snapshot.members)),
        )
    }

    /// Waits until at least `count` members are live, including this node, and returns them in order of name. Their
    /// key-values may arrive a moment later: see [`wait_for_key`](Cluster::wait_for_key).
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error lists the members and their states.
    pub async fn wait_for_members(&self, count: usize, timeout: Duration) -> Result<Vec<NodeId>, WaitError> {
        let enough = |snapshot: Snapshot| {
            let live: Vec<_> = live(&snapshot).map(|member| member.id.clone()).collect();
            if live.len() >= count { Some(live) } else { None }
        };
        self.until(timeout, enough, |snapshot| (format!("{count} live members"), describe(&snapshot.members))).await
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
        let with_key = |snapshot: Snapshot| find_key(&snapshot, name, key);
        let explain = |snapshot: &Snapshot| {
            let of = name.map_or_else(|| "any live member".to_owned(), |name| format!("{name:?}"));
            (format!("key {key:?} of {of}"), describe(&snapshot.members))
        };
        self.until(timeout, with_key, explain).await
    }

    /// Waits until this node has caught up with the cluster: it holds each live member's key-values at least up to the
    /// version that a synced member held when this node joined. Call it before serving requests that depend on other
    /// members' keys.
    ///
    /// - Nodes that start together and find no synced member found a cluster after two rounds.
    /// - A node without seeds, or whose seeds all lead to itself, is synced at once. If it
    ///   [remembers members](crate::Builder::remember_members), it asks them first, for up to a minute.
    /// - A node that no seed answers is not synced, because it may be cut off. So the first node of a cluster with several
    ///   seeds waits for the second: start them together, or serve alone after the timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error says what is missing.
    pub async fn wait_until_synced(&self, timeout: Duration) -> Result<(), WaitError> {
        let look = || if self.is_synced() { Some(()) } else { None };
        self.after_each(&self.shared().progress, timeout, look, |snapshot| self.explain_sync(snapshot)).await
    }

    /// Waits until three other live members, or all if there are fewer, have confirmed that they hold `version` of this
    /// node's keys. [`set`](Cluster::set) and [`write`](Cluster::write) return that version. Waiting after each write
    /// limits a writer to the rate at which the cluster replicates.
    ///
    /// **Success does not prove that a copy exists.** A node that is alone, cut off or still joining lists no other
    /// member as live, and waits for none. For a write that must outlive this node, use
    /// [`wait_for_copies`](Cluster::wait_for_copies).
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes or the node stops. The error says which version is replicated.
    pub async fn wait_until_replicated(&self, version: u64, timeout: Duration) -> Result<(), WaitError> {
        let explain = |snapshot: &Snapshot| self.explain_replication(snapshot, version);
        let look = || if self.replicated_version() >= version { Some(()) } else { None };
        self.after_each(&self.shared().progress, timeout, look, explain).await
    }

    /// Waits until `count` other live members have confirmed that they hold this node's keys up to `version`, which
    /// [`set`](Cluster::set) and [`write`](Cluster::write) return. The count is 1 to [`MAX_COPIES`], and is never lowered:
    /// with too few members, the wait goes on until more join.
    ///
    /// Members keep their copies in memory, until they forget this node or it restarts. A copy may lack a key that was
    /// written again after `version`, until the newer value arrives.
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
        let look = || if self.copies(version) >= count { Some(()) } else { None };
        let keep_asking = async {
            while !shared.stopped.is_raised() {
                shared.with_node(|node, now| node.ask_for_copies(now, version, count));
                shared.by(shared.clock.after(ASK_AGAIN_AFTER), pending::<()>()).await;
            }
            pending().await
        };
        or(self.after_each(&shared.progress, timeout, look, explain), keep_asking).await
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
    /// While no other member is live, that is this node's own [`version`](Cluster::version).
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
        let found = format!("this node has written version {written}, and {replicated} is replicated");
        (format!("the replication of version {version}"), format!("{found}; {}", describe(&snapshot.members)))
    }

    /// Returns what `wait_for_copies` awaited and what it found, for its error.
    fn explain_copies(&self, snapshot: &Snapshot, version: u64, count: usize) -> (String, String) {
        let noun = if count == 1 { "copy" } else { "copies" };
        let found = format!("{} confirmed, and this node has written version {}", self.copies(version), self.version());
        (format!("{count} {noun} of version {version}"), format!("{found}; {}", describe(&snapshot.members)))
    }

    /// Checks a snapshot again after each change, until there is a result.
    async fn until<T>(
        &self,
        timeout: Duration,
        mut look: impl FnMut(Snapshot) -> Option<T>,
        explain: impl FnOnce(&Snapshot) -> (String, String),
    ) -> Result<T, WaitError> {
        let shared = self.shared();
        let look = || look(shared.read(|node, now| node.snapshot(now)));
        self.after_each(&shared.bus.changes, timeout, look, explain).await
    }

    /// Calls `look` again after each notification of `changes`, until there is a result.
    async fn after_each<T>(
        &self,
        changes: &event_listener::Event,
        timeout: Duration,
        mut look: impl FnMut() -> Option<T>,
        explain: impl FnOnce(&Snapshot) -> (String, String),
    ) -> Result<T, WaitError> {
        let shared = self.shared();
        let looking = async {
            loop {
                // Register the listener before checking the state, so that no change is missed.
                let change = changes.listen();
                if let Some(found) = look() {
                    return found;
                }
                change.await;
            }
        };
        let mut looking = pin!(looking);
        loop {
            let deadline = shared.clock.after(timeout);
            if let Some(found) = shared.by(deadline, looking.as_mut()).await {
                return Ok(found);
            }
            // Keep waiting if the timeout is longer than one timer supports.
            if timeout <= LONGEST_TIMEOUT || shared.stopped.is_raised() {
                break;
            }
        }
        let (awaited, found) = explain(&self.snapshot());
        let found = found + &crate::seeds::failures(&self.seeds());
        if shared.stopped.is_raised() {
            Err(WaitError::Stopped { awaited, found })
        } else {
            Err(WaitError::TimedOut { awaited, found, after: timeout })
        }
    }
}

/// The live members, including suspects.
pub(crate) fn live(snapshot: &Snapshot) -> impl Iterator<Item = &Member> {
    snapshot.members.iter().filter(|member| matches!(member.liveness, Liveness::Live | Liveness::Suspect))
}

pub(crate) fn value_of(member: &Member, key: &str) -> Option<Arc<str>> {
    let value = member.state.get_versioned(key).filter(|value| value.is_readable())?;
    Some(Arc::clone(&value.value))
}

/// Returns the first live member that has `key`, and its value. With a `name`, only that member counts.
fn find_key(snapshot: &Snapshot, name: Option<&str>, key: &str) -> Option<(NodeId, Arc<str>)> {
    let mut wanted = live(snapshot).filter(|member| name.is_none_or(|name| member.name() == name));
    wanted.find_map(|member| Some((member.id.clone(), value_of(member, key)?)))
}

/// Lists up to ten members with their liveness, for an error text.
fn describe(members: &[Member]) -> String {
    const MOST_NAMED: usize = 10;
    let named = members.iter().take(MOST_NAMED).map(|member| {
        let liveness = match member.liveness {
            Liveness::Live => "live",
            Liveness::Suspect => "suspected",
            Liveness::Dead => "dead",
            Liveness::Left => "left",
        };
        format!("{} ({liveness})", member.id.name())
    });
    let named = named.collect::<Vec<_>>().join(", ");
    match members.len().saturating_sub(MOST_NAMED) {
        0 => format!("members: {named}"),
        more => format!("members: {named}, and {more} more"),
    }
}
