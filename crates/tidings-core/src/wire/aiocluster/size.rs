//! Computes exact encoded sizes without encoding.
//!
//! The sizes add up, so a packer can budget entry by entry in linear time. An entry's length is what it adds to the
//! enclosing message: its field key, its length prefix and its body.
//!
//! ```text
//! digest  = digest_len(sum of node_digest_len, partial)
//! delta   = sum of node_delta_len(node_delta_header_len, sum of key_value_len)
//! packet  = packet_len_of(envelope, MessageLen::SynAck { digest, delta })
//! ```

use crate::id::Run;
use crate::reconcile::{Delta, Lengths, NodeDelta};
use crate::state::{KeyValueUpdate, ValueStatus};
use crate::wire::aiocluster::{Digest, NodeDigest};
use crate::wire::aiocluster::{Envelope, Message, Packet, tag};

/// Which message a packet carries, with the lengths of its parts: [`digest_len`], and the sum of [`node_delta_len`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageLen {
    Syn { digest: usize },
    SynAck { digest: usize, delta: usize },
    Ack { delta: usize },
    BadCluster,
}

/// The maximum growth of the three length prefixes (message, digest, delta) beyond the one byte that each takes when
/// empty.
pub(crate) const GROWTH_OF_LENGTHS: usize = 3 * 4;

/// Returns the length of a whole packet.
pub(crate) fn packet_len(packet: &Packet) -> usize {
    packet_len_of(Envelope::of(packet), message_len_of(&packet.message))
}

/// Returns the length of a whole packet whose message has these lengths.
pub(crate) fn packet_len_of(envelope: Envelope<'_>, message: MessageLen) -> usize {
    let Envelope { cluster_id, protocol_revision, settings, dialect } = envelope;
    string_len(tag::packet::CLUSTER_ID, cluster_id)
        + nested_len(message.tag(), message.body_len())
        + uint_len(tag::packet::PROTOCOL_REVISION, protocol_revision.into())
        + uint_len(tag::packet::GOSSIP_INTERVAL_MS, settings.gossip_interval_ms.into())
        + uint_len(tag::packet::SUSPICION_MS, settings.suspicion_ms.into())
        + uint_len(tag::packet::DEAD_NODE_GRACE_PERIOD_MS, settings.grace_ms)
        + optional_len(tag::packet::DIALECT_CHANGES, dialect.map(|dialect| dialect.changes.into()))
        + optional_len(tag::packet::AIOCLUSTER_HEARD_MS, dialect.and_then(|dialect| dialect.aiocluster_heard_ms))
}

impl MessageLen {
    pub(super) fn tag(self) -> u32 {
        match self {
            MessageLen::Syn { .. } => tag::packet::SYN,
            MessageLen::SynAck { .. } => tag::packet::SYNACK,
            MessageLen::Ack { .. } => tag::packet::ACK,
            MessageLen::BadCluster => tag::packet::BAD_CLUSTER,
        }
    }

    /// Returns the length of the message inside the packet's oneof, without field key and length prefix.
    pub(super) fn body_len(self) -> usize {
        match self {
            MessageLen::Syn { digest } => nested_len(tag::message::DIGEST, digest),
            MessageLen::SynAck { digest, delta } => {
                nested_len(tag::message::DIGEST, digest) + nested_len(tag::message::DELTA, delta)
            }
            MessageLen::Ack { delta } => nested_len(tag::message::DELTA, delta),
            MessageLen::BadCluster => 0,
        }
    }
}

/// Returns the lengths of a message's parts.
fn message_len_of(message: &Message) -> MessageLen {
    match message {
        Message::Syn { digest } => MessageLen::Syn { digest: digest_len_of(digest) },
        Message::SynAck { digest, delta } => {
            MessageLen::SynAck { digest: digest_len_of(digest), delta: delta_len_of(delta) }
        }
        Message::Ack { delta } => MessageLen::Ack { delta: delta_len_of(delta) },
        Message::BadCluster => MessageLen::BadCluster,
    }
}

/// Returns the length of a digest's body, given the total length of its entries and its `partial` flag.
pub(crate) fn digest_len(node_digests_len: usize, partial: bool) -> usize {
    node_digests_len + uint_len(tag::digest::PARTIAL, partial.into())
}

fn digest_len_of(digest: &Digest) -> usize {
    digest_len(digest.entries.iter().map(node_digest_len).sum(), digest.partial)
}

/// Returns the length that one entry adds to a digest.
pub(crate) fn node_digest_len(entry: &NodeDigest) -> usize {
    nested_len(tag::digest::NODE_DIGESTS, node_digest_body_len(entry))
}

fn node_digest_body_len(entry: &NodeDigest) -> usize {
    entry.node_id.encoded_field().len()
        + uint_len(tag::node_digest::HEARTBEAT, entry.heartbeat)
        + uint_len(tag::node_digest::LAST_GC_VERSION, entry.last_gc_version)
        + uint_len(tag::node_digest::MAX_VERSION, entry.max_version)
        + optional_len(tag::node_digest::COMPLETE_VERSION, entry.complete_version)
        + uint_len(tag::node_digest::RUN, run_number(entry.run))
        + optional_len(tag::node_digest::RELEASED_VERSION, entry.released_version)
        + optional_len(tag::node_digest::SILENCE_MS, entry.silence_ms)
}

pub(crate) fn delta_len_of(delta: &Delta) -> usize {
    let len_of = |node_delta| node_delta_len(node_delta_header_len(node_delta), key_values_len_of(node_delta));
    delta.node_deltas.iter().map(len_of).sum()
}

/// Returns the length that a node delta adds to a delta, given the lengths of its header and of all its key-values.
pub(crate) fn node_delta_len(header_len: usize, key_values_len: usize) -> usize {
    nested_len(tag::delta::NODE_DELTAS, header_len + key_values_len)
}

/// Returns the length of a node delta's fields other than its key-values. It depends on the versions in them, so
/// compute it again when one changes. That costs only five additions.
pub(crate) fn node_delta_header_len(node_delta: &NodeDelta) -> usize {
    node_delta.node_id.encoded_field().len()
        + uint_len(tag::node_delta::FROM_VERSION_EXCLUDED, node_delta.from_version_excluded)
        + uint_len(tag::node_delta::LAST_GC_VERSION, node_delta.last_gc_version)
        + optional_len(tag::node_delta::MAX_VERSION, node_delta.max_version)
        + optional_len(tag::node_delta::SENDER_COMPLETE_VERSION, node_delta.sender_complete_version)
        + uint_len(tag::node_delta::RUN, run_number(node_delta.run))
}

/// Returns the wire value of a run. An unknown run is 0, which is omitted.
pub(super) fn run_number(run: Option<Run>) -> u64 {
    run.map_or(0, Run::number).into()
}

pub(super) fn node_delta_body_len(node_delta: &NodeDelta) -> usize {
    node_delta_header_len(node_delta) + key_values_len_of(node_delta)
}

fn key_values_len_of(node_delta: &NodeDelta) -> usize {
    let len_of = |update: &KeyValueUpdate| key_value_len(&update.key, &update.value, update.version, update.status);
    node_delta.key_values.iter().map(len_of).sum()
}

/// Returns the length that one key-value adds to a node delta.
pub(crate) fn key_value_len(key: &str, value: &str, version: u64, status: ValueStatus) -> usize {
    nested_len(tag::node_delta::KEY_VALUES, key_value_body_len_of(key, value, version, status))
}

pub(super) fn key_value_body_len(update: &KeyValueUpdate) -> usize {
    key_value_body_len_of(&update.key, &update.value, update.version, update.status)
}

fn key_value_body_len_of(key: &str, value: &str, version: u64, status: ValueStatus) -> usize {
    string_len(tag::key_value::KEY, key)
        + string_len(tag::key_value::VALUE, value)
        + uint_len(tag::key_value::VERSION, version)
        + uint_len(tag::key_value::STATUS, status_number(status))
}

/// The encoded lengths that the packer uses for deltas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes;

impl Lengths for Sizes {
    fn key_value_len(&self, key: &str, value: &str, version: u64, status: ValueStatus) -> usize {
        key_value_len(key, value, version, status)
    }

    fn node_delta_header_len(&self, node_delta: &NodeDelta) -> usize {
        node_delta_header_len(node_delta)
    }

    fn node_delta_len(&self, header_len: usize, key_values_len: usize) -> usize {
        node_delta_len(header_len, key_values_len)
    }
}

/// Returns the wire value of a status.
pub(super) const fn status_number(status: ValueStatus) -> u64 {
    match status {
        ValueStatus::Set => 0,
        ValueStatus::Deleted => 1,
        ValueStatus::DeleteAfterTtl => 2,
    }
}

/// Returns the length of a nested message's field, which is written even if its body is empty.
fn nested_len(tag: u32, body_len: usize) -> usize {
    key_len(tag) + varint_len(body_len as u64) + body_len
}

/// Returns the length of a string field. An empty string is omitted.
fn string_len(tag: u32, text: &str) -> usize {
    if text.is_empty() { 0 } else { nested_len(tag, text.len()) }
}

/// Returns the length of an integer field. Zero is omitted.
fn uint_len(tag: u32, value: u64) -> usize {
    if value == 0 { 0 } else { key_len(tag) + varint_len(value) }
}

/// Returns the length of an optional integer field. `Some(0)` is written.
fn optional_len(tag: u32, value: Option<u64>) -> usize {
    value.map_or(0, |value| key_len(tag) + varint_len(value))
}

fn key_len(tag: u32) -> usize {
    varint_len(u64::from(tag) << 3)
}

/// Returns the length of a varint: seven bits per byte, and at least one byte.
const fn varint_len(value: u64) -> usize {
    (70 - (value | 1).leading_zeros() as usize) / 7
}
