//! A stream of members that are added, updated and removed.
//!
//! The stream queues no changes. It notes which members may have changed, and compares each with its last report when
//! the reader asks for the next item. That is why it cannot lag.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, ptr};

use futures_core::Stream;
use futures_lite::stream;
use tidings_core::internal::compact;
use tidings_core::{Member, NodeId};

use crate::group::selector::{Selector, is_same_process};
use crate::group::task::Groups;
use crate::group::{Group, MemberList};
use crate::node::Shared;
use crate::node::stale::{Observer, Stale};

/// An item of [`Changes`]. For each name, the order is `Added`, any number of `Updated`, and `Removed`.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The member is live, or [held](Changes::hold), and satisfies the condition.
    Added(Member),
    /// A watched key has a new value, or the member gossips at a new address. The member is still the same process.
    Updated {
        /// The member before the change.
        old: Box<Member>,
        /// The member now.
        new: Member,
    },
    /// The member died, left, restarted, or no longer satisfies the condition. Holds its last reported state.
    Removed(Member),
}

impl Change {
    /// The member that changed. For an update, this is its new state.
    #[must_use]
    pub fn member(&self) -> &Member {
        match self {
            Change::Added(member) | Change::Updated { new: member, .. } | Change::Removed(member) => member,
        }
    }
}

/// The changes to the set of live members that satisfy a condition; see [`Cluster::changes`](crate::Cluster::changes).
///
/// A slow reader skips intermediate states and loses nothing else: once it has read all items, it holds the current
/// set. The stream ends when the node stops, and does not keep the node running.
#[must_use = "a stream that is dropped reads nothing"]
pub struct Changes {
    shared: Arc<Shared>,
    groups: Arc<Groups>,
    selector: Selector,
    /// The members that were added and not yet removed, by name.
    reported: BTreeMap<String, Member>,
    /// The members to compare before the next batch is taken, so that one busy member cannot starve the others.
    batch: BTreeSet<NodeId>,
    source: Source,
}

/// Where a stream reads the members.
enum Source {
    Node(Observer),
    /// A stream that holds follows a group, which sees the order of endings and withdrawals even while nobody reads.
    Group {
        group: Group,
        /// The list that the current batch refers to.
        list: Option<MemberList>,
        next: Option<NextList>,
    },
}

type NextList = Pin<Box<dyn Future<Output = Option<MemberList>> + Send + Sync>>;

impl Source {
    fn new(shared: &Arc<Shared>, groups: &Arc<Groups>, selector: &Selector) -> Source {
        if selector.hold.is_zero() {
            Source::Node(shared.bus.observers.add(selector.interest()))
        } else {
            Source::Group { group: Group::new(shared, groups, selector.clone()), list: None, next: None }
        }
    }

    /// Takes the stale members. The next change wakes the task.
    fn take(&mut self, context: &mut Context<'_>) -> Stale {
        let (group, list, next) = match self {
            Source::Node(observer) => return observer.take(context.waker()),
            Source::Group { group, list, next } => (group, list, next),
        };

        let old = list.clone();
        let new = list.get_or_insert_with(|| group.load());
        while let Poll::Ready(newer) = next.get_or_insert_with(|| next_list(group, new)).as_mut().poll(context) {
            *next = None;
            let Some(newer) = newer else { return Stale::Closed };
            *new = newer;
        }
        old.map_or(Stale::Everyone, |old| Stale::Members(differences(&old, new)))
    }
}

fn next_list(group: &Group, seen: &MemberList) -> NextList {
    let group = group.clone();
    let seen = seen.clone();
    Box::pin(async move { group.changed(&seen).await })
}

/// Returns the members that differ between two lists of a group. Lists share the members that are unchanged.
fn differences(old: &MemberList, new: &MemberList) -> BTreeSet<NodeId> {
    if old.is_same(new) {
        return BTreeSet::new();
    }
    let changed = new.iter().filter(|member| !old.get(member.name()).is_some_and(|old| ptr::eq(old, *member)));
    let removed = old.iter().filter(|member| new.get(member.name()).is_none());
    compact::collect(changed.chain(removed).map(|member| member.id.clone()))
}

impl Changes {
    pub(crate) fn new(shared: &Arc<Shared>, groups: &Arc<Groups>, selector: Selector) -> Changes {
        let source = Source::new(shared, groups, &selector);
        Changes {
            shared: Arc::clone(shared),
            groups: Arc::clone(groups),
            selector,
            reported: BTreeMap::new(),
            batch: BTreeSet::new(),
            source,
        }
    }

    /// Reports [`Change::Updated`] only for these keys, instead of all. Further calls, also of
    /// [`key_prefix`](Changes::key_prefix), add to them. With an empty list, no key causes an update.
    ///
    /// The condition may still read any key: members are added and removed as before.
    pub fn keys(self, keys: impl IntoIterator<Item = impl Into<String>>) -> Changes {
        self.with(|selector| selector.add_keys(keys))
    }

    /// Like [`keys`](Changes::keys), for all keys that begin with `prefix`.
    pub fn key_prefix(self, prefix: impl Into<String>) -> Changes {
        self.with(|selector| selector.add_prefix(prefix.into()))
    }

    /// Declares that the condition reads only the chosen [`keys`](Changes::keys). Changes of other keys then do not
    /// even wake the reading task. Without this call, they wake it to check the condition, and yield no item.
    pub fn ignore_other_keys(self) -> Changes {
        self.with(Selector::ignore_other_keys)
    }

    /// Does not remove members when all of them seem to have ended, each for at most `limit` after its end. Use it for
    /// a pool of connections that should survive a loss of gossip. [`Group::hold`] has the rules, and the condition then
    /// runs [as that of a group](Group#the-condition).
    ///
    /// A member that becomes held causes no item. One that was removed just before the hold is added again.
    pub fn hold(self, limit: Duration) -> Changes {
        self.with(|selector| selector.hold = limit)
    }

    fn with(mut self, change: impl FnOnce(&mut Selector)) -> Changes {
        change(&mut self.selector);
        // For a new source, all members are stale.
        self.source = Source::new(&self.shared, &self.groups, &self.selector);
        self.batch.clear();
        self
    }

    /// Waits for the next change. Returns `None` once the node has stopped. Dropping the future loses no change.
    pub async fn next(&mut self) -> Option<Change> {
        stream::StreamExt::next(self).await
    }

    fn next_of_batch(&mut self) -> Option<Change> {
        while let Some(id) = self.batch.pop_first() {
            if let Some(change) = self.compare(id.name()) {
                return Some(change);
            }
        }
        None
    }

    /// Compares a member with its last report, and records the result.
    fn compare(&mut self, name: &str) -> Option<Change> {
        let current = self.current(name);
        let Some(reported) = self.reported.get_mut(name) else {
            let new = current?;
            self.reported.insert(name.to_owned(), new.clone());
            return Some(Change::Added(new));
        };

        match current {
            Some(new) if is_same_process(reported, &new) => {
                let old = std::mem::replace(reported, new.clone());
                let is_updated = self.selector.is_updated(&old, &new);
                if is_updated { Some(Change::Updated { old: Box::new(old), new }) } else { None }
            }
            successor => {
                // The next comparison adds a restarted member.
                self.batch.extend(successor.map(|member| member.id));
                self.reported.remove(name).map(Change::Removed)
            }
        }
    }

    /// Returns the member of this name, if it belongs to the set.
    fn current(&self, name: &str) -> Option<Member> {
        if let Source::Group { list, .. } = &self.source {
            return list.as_ref()?.get(name).cloned();
        }
        // The condition runs while the node is unlocked, because it may use a handle.
        let member = self.shared.read(|node, now| node.member(now, name));
        member.filter(|member| member.is_live() && (self.selector.condition)(member))
    }

    /// Returns the ids of all members that may belong to the set, or were reported.
    fn everyone(&self) -> BTreeSet<NodeId> {
        let present = match &self.source {
            Source::Node(_) => self.shared.read(|node, _| node.live_nodes()),
            Source::Group { list, .. } => list.iter().flatten().map(|member| member.id.clone()).collect(),
        };
        compact::collect(present.into_iter().chain(self.reported.values().map(|member| member.id.clone())))
    }
}

impl Stream for Changes {
    type Item = Change;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Change>> {
        self.selector.warn_if_keys_are_missing(&self.shared.span);
        if let Some(change) = self.next_of_batch() {
            return Poll::Ready(Some(change));
        }

        self.batch = match self.source.take(context) {
            Stale::Members(ids) => ids,
            Stale::Everyone => self.everyone(),
            Stale::Closed => return Poll::Ready(None),
        };
        self.next_of_batch().map_or(Poll::Pending, |change| Poll::Ready(Some(change)))
    }
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Changes")
            .field("node", &self.shared.id)
            .field("selection", &self.selector.chosen)
            .field("members", &self.reported.keys())
            .finish_non_exhaustive()
    }
}
