//! What a node shows to its user: events, snapshots, counters, and the owners of a key.

pub(crate) mod event;
pub(crate) mod placement;
pub(crate) mod snapshot;
pub(crate) mod stats;
