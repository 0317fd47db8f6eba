//! Reads the entries of a message.

use alloc::collections::BTreeMap;

use crate::basics::compact;
use crate::reconcile::Known;
use crate::wire::tidings::{Entry, Named, NodeHash};

/// Indexes the entries that name their node by hash.
pub(in super::super) fn by_hash(entries: &[Entry]) -> BTreeMap<NodeHash, &Entry> {
    let hashed = entries.iter().filter_map(|entry| match &entry.node {
        Named::Hash(hash) => Some((*hash, entry)),
        Named::Id(_) => None,
    });
    compact::collect(hashed)
}

/// Returns whether two entries say the same about a node, ignoring ages.
pub(in super::super) fn says_the_same(a: &Entry, b: &Entry) -> bool {
    a.run == b.run
        && a.incarnation == b.incarnation
        && a.max_version == b.max_version
        && a.last_gc_version == b.last_gc_version
        && core::mem::discriminant(&a.status) == core::mem::discriminant(&b.status)
}

/// Returns the versions of a node's key-values that the entry's sender holds.
pub(in super::super) fn known_of(entry: &Entry) -> Known {
    Known::new(entry.max_version, entry.last_gc_version)
}
