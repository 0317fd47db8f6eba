//! What a packet of either dialect says about the dialect of the cluster.

/// A node's claim about the dialect. Nodes that speak only aiocluster's make none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DialectClaim {
    /// How often the cluster has switched its dialect. Compared as a serial number (RFC 1982), so no false claim can
    /// exhaust the numbers.
    pub changes: u32,
    /// The time since a node that speaks only aiocluster's dialect was last heard from, in milliseconds.
    pub aiocluster_heard_ms: Option<u64>,
}

impl DialectClaim {
    /// The claim with the longest encoding.
    pub(crate) const LONGEST: DialectClaim = DialectClaim { changes: u32::MAX, aiocluster_heard_ms: Some(1 << 28) };
}
