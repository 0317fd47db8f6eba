//! The encoded sizes of a packet's parts.
//!
//! The sizes add up, so a packer can budget entry by entry in linear time. An entry's length is what it adds to the
//! enclosing message: its field key, its length prefix and its body.

use crate::basics::protobuf::{Fields, Length, Sink, nested_len};
use crate::reconcile::{Lengths, NodeDelta};
use crate::state::ValueStatus;
use crate::wire::aiocluster::encode::{KeyValue, write_node_delta};
use crate::wire::aiocluster::{NodeDigest, tag};

/// The maximum growth of the three length prefixes (message, digest, delta) beyond the one byte that each takes when
/// empty.
pub(crate) const MAX_PREFIX_GROWTH: usize = 3 * 4;

/// Returns the length of a digest's body, given the total length of its entries and its `partial` flag.
pub(crate) fn digest_len(node_digests_len: usize, partial: bool) -> usize {
    node_digests_len + Length::of(|out| out.uint(tag::digest::PARTIAL, partial))
}

/// Returns the length that one entry adds to a digest.
pub(crate) fn node_digest_len(entry: &NodeDigest) -> usize {
    nested_len(tag::digest::NODE_DIGESTS, entry.body_len())
}

/// The encoded lengths of a delta's parts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes;

impl Lengths for Sizes {
    fn key_value_len(&self, key: &str, value: &str, version: u64, status: ValueStatus) -> usize {
        nested_len(tag::node_delta::KEY_VALUES, KeyValue { key, value, version, status }.body_len())
    }

    fn node_delta_header_len(&self, node_delta: &NodeDelta) -> usize {
        Length::of(|out| write_node_delta(node_delta, core::iter::empty(), out))
    }

    fn node_delta_len(&self, header_len: usize, key_values_len: usize) -> usize {
        nested_len(tag::delta::NODE_DELTAS, header_len + key_values_len)
    }
}
