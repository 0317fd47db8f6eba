//! What a sender claims about one node's key-values.

/// What a delta claims about one owner's key-values, reduced to what its sender can be trusted with. The dialect
/// decides that, which matters most for unmarked senders, since they do not follow tidings' rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    /// The delta holds the sender's key-values above this version.
    pub(crate) from: u64,
    /// The version up to which the delta is complete. `None` if it may have holes.
    pub(crate) complete_to: Option<u64>,
    /// The sender's copy had no holes up to this version; at least `complete_to`.
    pub(crate) as_of: u64,
    /// The sender had collected the tombstones up to this version.
    pub(crate) last_gc: u64,
    /// Whether the sender marks truncated deltas. If not, a reset treats missing keys as deleted.
    pub(crate) marks_truncation: bool,
}
