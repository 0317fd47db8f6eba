//! A stream of members that are added, updated and removed.
//!
//! The stream queues no changes. It notes which members may have changed, and compares each with its last report when
//! the reader asks for the next item. That is why it cannot lag.

mod stale;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;
use futures_lite::stream;
use tidings_core::{Member, NodeId, NodeState};

pub(crate) use self::stale::Readers;
use self::stale::{Reader, Selection, Stale};
use crate::node::Shared;

/// An item of [`Changes`]. For each name, the order is `Added`, any number of `Updated`, and `Removed`.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The member is live and satisfies the condition.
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
    condition: Box<dyn Fn(&Member) -> bool + Send + Sync>,
    /// The members that were added and not yet removed, by name.
    reported: BTreeMap<String, Member>,
    /// The members to compare before the next batch is taken, so that one busy member cannot starve the others.
    batch: BTreeSet<NodeId>,
    reader: Arc<Reader>,
}

impl Changes {
    pub(crate) fn new(shared: &Arc<Shared>, condition: Box<dyn Fn(&Member) -> bool + Send + Sync>) -> Changes {
        Changes {
            shared: Arc::clone(shared),
            condition,
            reported: BTreeMap::new(),
            batch: BTreeSet::new(),
            reader: shared.bus.readers.add(),
        }
    }

    /// Reports [`Change::Updated`] only for these keys, instead of all. Further calls, also of
    /// [`key_prefix`](Changes::key_prefix), add to them. With an empty list, no key causes an update.
    ///
    /// The condition may still read any key: members are added and removed as before.
    pub fn keys(self, keys: impl IntoIterator<Item = impl Into<String>>) -> Changes {
        let keys: Vec<String> = keys.into_iter().map(Into::into).collect();
        self.reader.select(|selection| selection.keys.extend(keys));
        self
    }

    /// Like [`keys`](Changes::keys), for all keys that begin with `prefix`.
    pub fn key_prefix(self, prefix: impl Into<String>) -> Changes {
        let prefix = prefix.into();
        self.reader.select(|selection| selection.prefixes.push(prefix));
        self
    }

    /// Declares that the condition reads only the chosen [`keys`](Changes::keys). Changes of other keys then do not
    /// even wake the reading task. Without this call, they wake it to check the condition, and yield no item.
    pub fn ignore_other_keys(self) -> Changes {
        self.reader.select(|selection| selection.ignores_others = true);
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
        // The condition runs while the node is unlocked, because it may use a handle.
        let current = self.shared.read(|node, now| node.member(now, name));
        let current = current.filter(|member| member.is_live() && (self.condition)(member));
        let Some(reported) = self.reported.get_mut(name) else {
            let new = current?;
            self.reported.insert(name.to_owned(), new.clone());
            return Some(Change::Added(new));
        };
        match current {
            Some(new) if is_same_process(reported, &new) => {
                let old = std::mem::replace(reported, new.clone());
                let is_updated =
                    old.id != new.id || keys_differ(self.reader.selection().as_deref(), &old.state, &new.state);
                if is_updated { Some(Change::Updated { old: Box::new(old), new }) } else { None }
            }
            successor => {
                // The next comparison adds a restarted member.
                self.batch.extend(successor.map(|member| member.id));
                self.reported.remove(name).map(Change::Removed)
            }
        }
    }

    /// Returns the ids of all members that are live or were reported.
    fn everyone(&self) -> BTreeSet<NodeId> {
        let live = self.shared.read(|node, _| node.live_nodes());
        live.into_iter().chain(self.reported.values().map(|member| member.id.clone())).collect()
    }
}

impl Stream for Changes {
    type Item = Change;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Change>> {
        if let Some(change) = self.next_of_batch() {
            return Poll::Ready(Some(change));
        }
        self.batch = match self.reader.take(context.waker()) {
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
            .field("selection", &self.reader.selection())
            .field("members", &self.reported.keys())
            .finish_non_exhaustive()
    }
}

fn keys_differ(selection: Option<&Selection>, old: &Arc<NodeState>, new: &Arc<NodeState>) -> bool {
    fn texts<'a>(state: &'a NodeState, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        state.iter_prefix(prefix).map(|(key, held)| (key, &*held.value))
    }
    if Arc::ptr_eq(old, new) {
        return false;
    }
    let differ_under = |prefix: &str| texts(old, prefix).ne(texts(new, prefix));
    let Some(Selection { keys, prefixes, .. }) = selection else { return differ_under("") };
    keys.iter().any(|key| old.get(key) != new.get(key)) || prefixes.iter().any(|prefix| differ_under(prefix))
}

/// Returns whether two states belong to the same process. Compares runs, because a move changes the id and a restart
/// may keep it. aiocluster nodes have no run, so their ids are compared.
fn is_same_process(old: &Member, new: &Member) -> bool {
    match (old.run, new.run) {
        (Some(old_run), Some(new_run)) => old_run == new_run,
        _ => old.id == new.id,
    }
}
