//! The versions that describe a copy of one owner's key-values.
//!
//! A copy may have a gap: short values overtake a long one that does not arrive. It then has two versions, and only the
//! lower one shows that a write is replicated. A version that a node has merely heard of is neither.

/// The version up to which a copy has no gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Complete(pub(crate) u64);

/// The highest version in a copy. It may lie beyond a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastHeld(pub(crate) u64);
