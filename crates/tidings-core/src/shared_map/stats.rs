//! The sizes and counters of the shared map.

/// The present size of a shared map, and its counters since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct SharedStats {
    /// The keys that have a value now.
    pub values: u64,
    /// The deletions that are kept now.
    pub deletions: u64,
    /// The present size of the values and their keys.
    pub bytes: u64,
    /// The live members that have the map now, including this node.
    pub participants: u64,
    /// This node's writes and deletions.
    pub writes: u64,
    /// This node's writes that a limit refused.
    pub writes_refused: u64,
    /// Changes that came by message instead of gossip, including those of the opening.
    pub entries_repaired: u64,
    /// Peers' entries that the hard cap refused.
    pub entries_refused: u64,
    /// Malformed messages to the map.
    pub messages_rejected: u64,
    /// The bytes of the messages that the map has sent.
    pub bytes_sent: u64,
    /// The bytes of the messages that the map has received.
    pub bytes_received: u64,
}
