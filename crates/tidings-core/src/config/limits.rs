//! Limits on what this node accepts from others and on what it stores.

use alloc::format;

use crate::basics::error::{ConfigError, within};

/// The maximum size of a broadcast or a query, in bytes.
pub const MAX_BROADCAST_BYTES: usize = 1_200;

/// The highest `max_payload_size`, and so the longest packet that any node sends.
pub(crate) const MAX_PAYLOAD_SIZE: usize = 16 << 20;

/// The highest version and heartbeat accepted from a peer: 2^63 - 1.
///
/// Versions and heartbeats count up by one, so no honest node gets close to this. Above it, a node would have no room
/// to move past a peer's false claim.
pub const MAX_VERSION: u64 = i64::MAX as u64;

/// How far a relayed heartbeat or version may exceed the known one. Beyond that, only the owner is believed.
pub(crate) const SECOND_HAND_STEP: u64 = 1 << 23;

/// The allowance on top of `SECOND_HAND_STEP` for each second since the owner was last heard.
pub(crate) const SECOND_HAND_STEP_PER_SEC: u64 = 1 << 22;

/// How far a node raises its own heartbeat per second to move past a false claim. Half of `SECOND_HAND_STEP`, so that
/// peers that lag slightly still believe its next heartbeat.
pub(crate) const OWN_HEARTBEAT_STEP: u64 = SECOND_HAND_STEP_PER_SEC;

/// How far a node raises its versions in one step to move past a false claim.
pub(crate) const OWN_VERSIONS_STEP: u64 = 1 << 28;

/// How far ahead a false claim may be for a node to still move past it. This is further than any peer believes.
pub(crate) const MAX_CLAIM_AHEAD: u64 = 4 * OWN_VERSIONS_STEP;

/// Limits on a node's memory and on input from peers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct Limits {
    /// Limits on a single packet.
    pub decode: DecodeLimits,
    /// The number of other nodes known at once, including dead ones, 1 to 1,000,000. At most a quarter of these
    /// slots (but at least 64) are for nodes that this node has never seen live. Further nodes are ignored unless a
    /// less important one can give way. Default: 20,000.
    pub max_nodes: usize,
    /// The number of forgotten nodes remembered, 1 to 1,000,000. Beyond it, the oldest are dropped. Default: 20,000.
    pub max_forgotten_nodes: usize,
    /// The number of keys per node, including tombstones, 1 to 10,000,000. Default: 100,000.
    pub max_keys_per_node: usize,
    /// The size of one node's keys and values in bytes, plus [`ENTRY_OVERHEAD`](crate::ENTRY_OVERHEAD) for each, up
    /// to 16 GiB. Default: 64 MiB.
    pub max_state_bytes_per_node: usize,
    /// The same for all other nodes together, up to 64 GiB. Members that are dead or have left are forgotten early
    /// if a live one needs the capacity. Default: 1 GiB.
    pub max_state_bytes: usize,
    /// The number of exchanges that peers may have open to this node, 1 to 65,536. The last quarter is reserved for
    /// peers that have none open yet. Default: 512.
    pub max_accepted_exchanges: usize,
    /// The same per IPv4 address or IPv6 /64 network, 1 to 65,536, so that one peer cannot use up all slots.
    /// Default: 128.
    pub max_accepted_exchanges_per_ip: usize,
    /// The number of events waiting to be drained, 1 to 10,000,000. Beyond it, the oldest are dropped. Default:
    /// 100,000.
    pub max_queued_events: usize,
    /// The memory held by these events in bytes, up to 16 GiB. Beyond it, the oldest are dropped, too. Default: 16
    /// MiB.
    pub max_queued_event_bytes: usize,
    /// The maximum size of the inbox for messages from other members in bytes, up to 16 GiB. Each message counts with
    /// 128 bytes on top of its body, and a single member can fill half of the inbox. While it is full, senders get an
    /// error. Default: 16 MiB.
    pub max_queued_message_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            decode: DecodeLimits::default(),
            max_nodes: 20_000,
            max_forgotten_nodes: 20_000,
            max_keys_per_node: 100_000,
            max_state_bytes_per_node: 64 << 20,
            max_state_bytes: 1 << 30,
            max_accepted_exchanges: 512,
            max_accepted_exchanges_per_ip: 128,
            max_queued_events: 100_000,
            max_queued_event_bytes: 16 << 20,
            max_queued_message_bytes: 16 << 20,
        }
    }
}

impl Limits {
    pub(crate) fn validate(&self, max_payload_size: usize) -> Result<(), ConfigError> {
        within("limits.decode.max_packet_bytes", self.decode.max_packet_bytes, 2 * max_payload_size..=64 << 20)?;
        within("limits.decode.max_name_bytes", self.decode.max_name_bytes, 1..=65_536)?;
        within("limits.decode.max_key_bytes", self.decode.max_key_bytes, 1..=64 << 20)?;
        within("limits.decode.max_value_bytes", self.decode.max_value_bytes, 1..=64 << 20)?;
        within("limits.decode.max_digest_entries", self.decode.max_digest_entries, 2..=1_000_001)?;
        within("limits.decode.max_node_deltas", self.decode.max_node_deltas, 1..=1_000_000)?;
        within("limits.decode.max_key_values", self.decode.max_key_values, 1..=10_000_000)?;

        within("limits.max_nodes", self.max_nodes, 1..=1_000_000)?;
        self.check_digest_limit()?;
        within("limits.max_forgotten_nodes", self.max_forgotten_nodes, 1..=1_000_000)?;
        within("limits.max_keys_per_node", self.max_keys_per_node, 1..=10_000_000)?;
        within("limits.max_state_bytes_per_node", self.max_state_bytes_per_node as u64, 1..=16 << 30)?;
        within("limits.max_state_bytes", self.max_state_bytes as u64, 1..=64 << 30)?;
        within("limits.max_accepted_exchanges", self.max_accepted_exchanges, 1..=65_536)?;
        within("limits.max_accepted_exchanges_per_ip", self.max_accepted_exchanges_per_ip, 1..=65_536)?;
        within("limits.max_queued_events", self.max_queued_events, 1..=10_000_000)?;
        within("limits.max_queued_event_bytes", self.max_queued_event_bytes as u64, 1..=16 << 30)?;
        within("limits.max_queued_message_bytes", self.max_queued_message_bytes as u64, 1..=16 << 30)
    }

    /// Checks that a digest with `max_nodes` other nodes is read completely. Otherwise, this node would never hear of
    /// the nodes past the limit.
    fn check_digest_limit(&self) -> Result<(), ConfigError> {
        let entries = self.decode.max_digest_entries;
        let nodes = self.max_nodes;
        if entries > nodes {
            return Ok(());
        }
        let allowed = format!("more than limits.max_nodes, which is {nodes}; raise the one or lower the other");
        Err(ConfigError { field: "limits.decode.max_digest_entries", value: format!("{entries}"), allowed })
    }
}

/// Limits on a single packet from a peer.
///
/// If a packet exceeds [`max_packet_bytes`](DecodeLimits::max_packet_bytes), or its cluster id exceeds
/// [`max_name_bytes`](DecodeLimits::max_name_bytes), the whole packet is rejected. If it exceeds any other limit,
/// only the excess is skipped and counted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default, deny_unknown_fields))]
#[non_exhaustive]
pub struct DecodeLimits {
    /// The size of a packet in bytes, without the length prefix. It must be at least twice `max_payload_size`,
    /// because aiocluster nodes exceed their own limit. Default: 131,014.
    pub max_packet_bytes: usize,
    /// The length of a cluster id, node name, host name or certificate name, in bytes. Default: 1,024.
    pub max_name_bytes: usize,
    /// The length of a key in bytes. Default: 65,507.
    ///
    /// A key or value above the limit leaves the copy of its node incomplete, and can hold up newer updates. So the
    /// default accepts everything that fits in an aiocluster node's packet.
    pub max_key_bytes: usize,
    /// The length of a value in bytes. Default: 65,507, for the same reason.
    pub max_value_bytes: usize,
    /// The number of nodes in a digest, 2 to 1,000,001. It must exceed `max_nodes`. Default: 25,000.
    pub max_digest_entries: usize,
    /// The number of nodes in a delta. Default: 10,000.
    pub max_node_deltas: usize,
    /// The number of key-values in a delta, for all nodes together. Default: 32,768.
    pub max_key_values: usize,
}

impl DecodeLimits {
    /// Returns the limits with which a node decodes. It checks the lengths of keys and values when it stores them, where
    /// it can report whose they are.
    pub(crate) fn with_any_length(&self) -> DecodeLimits {
        DecodeLimits { max_key_bytes: usize::MAX, max_value_bytes: usize::MAX, ..*self }
    }
}

impl Default for DecodeLimits {
    fn default() -> DecodeLimits {
        DecodeLimits {
            max_packet_bytes: 2 * 65_507,
            max_name_bytes: 1_024,
            max_key_bytes: 65_507,
            max_value_bytes: 65_507,
            max_digest_entries: 25_000,
            max_node_deltas: 10_000,
            max_key_values: 32_768,
        }
    }
}
