//! A list of members that the node keeps current, and that any thread reads cheaply.

mod backends;
mod hold;
mod list;
mod members;
mod placement;
mod rebalancer;
mod roster;
pub(crate) mod selector;
mod survey;
pub(crate) mod task;
mod tracker;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::{Instant, Member};

pub use self::list::MemberList;
pub use self::members::MemberIter;
pub use self::placement::{Handover, Placement, TooFewOwners};
pub use self::rebalancer::{Rebalancer, Transfer};
use self::selector::Selector;
use self::task::Groups;
use self::tracker::Tracker;
use crate::node::Shared;

/// The live members that satisfy a condition, kept current; see [`Cluster::group`](crate::Cluster::group).
///
/// Create a group once, and call [`load`](Group::load) for each request. Clones share one list. A group does not keep
/// the node running, and keeps its last list when the node stops. If that is because the last `Cluster` was dropped, the
/// next `load` logs a warning.
///
/// Creating a group reads all members. So does each method that sets an option, because it returns a new group and
/// leaves earlier clones as they are.
///
/// # The condition
///
/// The condition runs when a member's keys or liveness change. If it reads anything else, such as the time or the shared
/// map, call [`refresh`](Group::refresh) when that changes. The keys that carry writes of the shared map count only if
/// the group chooses them.
///
/// It runs on any thread, with the node unlocked, so it may call `load` or use a handle. `load` may run it too, so never
/// call `load` under a lock that the condition takes.
///
/// A slow condition delays the node's groups, but not its
/// gossip. If it panics, the group leaves that member out until its next change.
#[derive(Clone)]
#[must_use = "a group that is dropped lists nothing"]
pub struct Group(Arc<Tracker>);

impl Group {
    pub(crate) fn new(shared: &Arc<Shared>, groups: &Arc<Groups>, selector: Selector) -> Group {
        Group(Tracker::start(shared, groups, selector))
    }

    /// Lets only writes of these keys end a wait in [`changed`](Group::changed), instead of all. Further calls, also of
    /// [`key_prefix`](Group::key_prefix), add to them.
    ///
    /// [`load`](Group::load) still shows the current values of all keys. The condition may still read any key: members are
    /// added and removed as before.
    pub fn keys(self, keys: impl IntoIterator<Item = impl Into<String>>) -> Group {
        self.with(|selector| selector.add_keys(keys))
    }

    /// Like [`keys`](Group::keys), for all keys that begin with `prefix`.
    pub fn key_prefix(self, prefix: impl Into<String>) -> Group {
        self.with(|selector| selector.add_prefix(prefix.into()))
    }

    /// Declares that the condition reads only the chosen [`keys`](Group::keys). A write of another key then costs the
    /// group nothing until the next `load`, which fetches the value. Without this call, it runs the condition once.
    ///
    /// Without chosen keys, the first `load` logs a warning. If the condition reads none, say so with `keys([""; 0])`.
    pub fn ignore_other_keys(self) -> Group {
        self.with(Selector::ignore_other_keys)
    }

    /// Keeps members listed when all of them seem to have ended, each for at most `limit` after its end. Their services
    /// may well be running: gossip to this node may be blocked, or only their agents may have stopped. Default: zero,
    /// which holds none.
    ///
    /// | what happens | the list |
    /// |---|---|
    /// | a member stops satisfying the condition | loses it at once, even if it is the last. That starts no hold |
    /// | a member dies or leaves, and another answers | loses it, as without this option |
    /// | the last live member ends | keeps it, and regains those that ended up to a minute before. Those that another member outlived by 5 s come back only if none returns within 10 s |
    /// | this node is [isolated](tidings_core::EventKind::Isolated), or has lost all other hosts | keeps the dead of other hosts until a member there answers. That takes at least two members on other hosts. One whose port refuses does not count once any other host has answered |
    /// | held members return | keeps the others for 60 s after the latest restart, or 15 s if the same process answers again |
    /// | a member joins the group | is the plain list again |
    /// | a held member is [forgotten](crate::Cluster::forget), or another member takes its gossip address | loses it |
    ///
    /// The list may dip for a few seconds while the node finds out. A sole member is held even if it was killed, so
    /// withdraw a service's key before you retire it. Choose a `limit` within which its address is not reused.
    ///
    /// The condition also sees ended members, and must not reject them for their liveness. [`MemberList::held`] and
    /// [`Cluster::held_members`](crate::Cluster::held_members) name the held members. The node logs a warning if one of
    /// them has died.
    ///
    /// A group that is created during a hold has the same list. It infers earlier withdrawals from its chosen
    /// [`keys`](Group::keys), if they were deleted or added. Otherwise it may hold a member that ended before the last
    /// one withdrew. It takes each member to have been in the group since it joined the cluster.
    pub fn hold(self, limit: Duration) -> Group {
        self.with(|selector| selector.hold = limit)
    }

    fn with(self, change: impl FnOnce(&mut Selector)) -> Group {
        let mut selector = self.0.selector.clone();
        change(&mut selector);
        Group::new(&self.0.shared, &self.0.groups, selector)
    }

    /// Returns the current list, with the current values of all keys. This normally takes no lock and allocates nothing,
    /// however large the cluster is. With [`ignore_other_keys`](Group::ignore_other_keys), the first call after a write
    /// of another key locks the node to fetch it.
    ///
    /// The list includes this node's own writes: a call right after one may take a lock, and run the condition for this
    /// node. Changes of other members appear a moment after their events, and before a wait for them, such as
    /// [`wait_until_synced`](crate::Cluster::wait_until_synced), returns.
    #[must_use]
    #[inline]
    pub fn load(&self) -> MemberList {
        self.0.load()
    }

    /// Lets the node run the condition again for all members. Call this when something else that the condition reads
    /// has changed. It does not wait: if the list differs, [`changed`](Group::changed) returns the new one.
    pub fn refresh(&self) {
        self.0.observer.mark_everyone();
    }

    /// Waits until the group has a newer list than `seen`, and returns it. New values count only for the chosen
    /// [`keys`](Group::keys). Returns `None` once the node has stopped.
    ///
    /// A suspicion counts too, although it moves no shard key: see [`Placement::has_same_owners`].
    pub async fn changed(&self, seen: &MemberList) -> Option<MemberList> {
        let newer = async {
            loop {
                // Register the listener before looking, so that no list is missed.
                let published = self.0.published.listen();
                let list = self.load();
                if !list.is_same_edition(seen) {
                    return Some(list);
                }
                published.await;
            }
        };
        let stopped = async {
            self.0.shared.lifecycle.stopped.wait().await;
            None
        };
        or(stopped, newer).await
    }
}

impl fmt::Debug for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group")
            .field("node", &self.0.shared.id)
            .field("members", &self.0.last_list())
            .finish_non_exhaustive()
    }
}

/// Returns a number that grows whenever [`load`](Group::load) may return a list that would end a wait in
/// [`changed`](Group::changed), at a fraction of its cost. For tidings-services, which keeps what it derives from a list.
#[must_use]
#[inline]
pub fn group_revision(group: &Group) -> u64 {
    group.0.revision()
}

/// Returns whether two lists of a group differ at most in keys that it has not chosen. For tidings-services.
#[must_use]
pub fn is_same_edition(one: &MemberList, other: &MemberList) -> bool {
    one.is_same_edition(other)
}

/// Returns the members whose holds have yet to begin, each with that time. For the agent, which stores them.
#[must_use]
pub fn upcoming_holds(group: &Group) -> Vec<(Arc<Member>, Instant)> {
    group.0.upcoming_holds()
}
