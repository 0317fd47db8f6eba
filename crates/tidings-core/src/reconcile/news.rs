//! The updates of one node that a peer lacks.

use alloc::vec::Vec;

use crate::basics::id::{NodeId, Run};
use crate::reconcile::NodeDelta;
use crate::state::{KeyValueUpdate, NodeState};

/// The versions of a reader's replica of one node. The default is an empty replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Known {
    /// The version up to which the replica has no holes.
    pub(crate) complete_version: u64,
    /// The version up to which the replica's tombstones have been collected.
    pub(crate) last_gc_version: u64,
    /// The replica holds no key that was deleted up to this version, because it is being fetched from a copy that had
    /// come so far. 0 if the reader does not say.
    pub(crate) knows_deletions_to: u64,
}

impl Known {
    pub(crate) fn new(complete_version: u64, last_gc_version: u64) -> Known {
        Known { complete_version, last_gc_version, knows_deletions_to: 0 }
    }
}

/// The key-values of one node that a peer lacks, before they are truncated to fit a packet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct News<'a> {
    pub(crate) node_id: &'a NodeId,
    /// The owner's process that wrote the key-values.
    pub(crate) run: Option<Run>,
    pub(crate) state: &'a NodeState,
    /// The version up to which the peer has everything. 0 if its replica must be reset.
    pub(crate) from: u64,
    /// The highest version that may be sent to the peer.
    pub(crate) up_to: u64,
    /// The `last_gc_version` to send to the peer.
    pub(crate) last_gc: u64,
}

/// Returns what a peer whose replica is at `known` lacks of one node's state.
///
/// The peer's replica is reset if it has missed tombstones that were collected here. Returns `None` if the peer lacks
/// nothing, or if this copy is older than the peer's `last_gc_version`.
///
/// Protocol: `delta`.
pub(crate) fn news_of<'a>(
    node_id: &'a NodeId,
    run: Option<Run>,
    state: &'a NodeState,
    known: Option<Known>,
) -> Option<News<'a>> {
    let Known { complete_version: version, last_gc_version: last_gc, knows_deletions_to } = known.unwrap_or_default();
    if state.as_of() < last_gc {
        return None;
    }
    let is_reset = state.last_gc_version() > version.max(last_gc).max(knows_deletions_to);
    if !is_reset && state.max_version() <= version {
        return None;
    }
    let from = if is_reset { 0 } else { version };
    Some(News { node_id, run, state, from, up_to: state.max_version(), last_gc: state.last_gc_version() })
}

impl News<'_> {
    /// Returns all of the news as one node delta.
    pub(super) fn whole(&self) -> NodeDelta {
        NodeDelta { key_values: self.updates().collect(), ..self.header() }
    }

    pub(super) fn updates(&self) -> impl Iterator<Item = KeyValueUpdate> {
        self.state.news(self.from, self.up_to).map(|entry| KeyValueUpdate {
            key: entry.key.clone(),
            value: entry.value.value.clone(),
            version: entry.value.version,
            status: entry.value.status,
        })
    }

    pub(super) fn header(&self) -> NodeDelta {
        NodeDelta {
            node_id: self.node_id.clone(),
            from_version_excluded: self.from,
            last_gc_version: self.last_gc,
            key_values: Vec::new(),
            max_version: Some(self.up_to),
            sender_complete_version: Some(self.state.knows_deletions_to()),
            run: self.run,
        }
    }
}
