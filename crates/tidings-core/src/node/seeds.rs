//! How a node finds its cluster: it dials its seeds, recognises those that lead back to it, and founds a cluster if
//! there is none.

pub(super) mod dial;
pub(crate) mod founding;
pub(super) mod own_addresses;
pub(crate) mod own_seeds;
pub(super) mod search;
pub(super) mod verdicts;
