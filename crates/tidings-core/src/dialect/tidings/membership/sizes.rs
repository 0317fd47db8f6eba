//! The sizes of messages and of their parts, in bytes.

use crate::config::Config;
use crate::wire::tidings::{Range, entry_len};

/// The size limit of a normal message. Key-values and table pieces may exceed it.
pub(in super::super) const USUAL_MESSAGE: usize = 1_200;

/// The most bytes that a message needs apart from its lists.
pub(in super::super) const ENVELOPE: usize = 100;

/// The size limit of a message that requests a relayed probe or reports its result. There are many of these when many
/// members vanish at once.
pub(in super::super) const BRIEF_MESSAGE: usize = 240;

/// The most bytes of a message that key-values may take when they are passed on as news.
pub(in super::super) const MAX_NEWS_DELTA_BYTES: usize = 480;

/// The size limit of a table piece for a peer that is joining or far behind.
pub(in super::super) const TABLE_PIECE: usize = 24 << 10;

/// The bytes that a packet needs for the sum of the broadcasts, if its sender holds any.
pub(in super::super) const BROADCAST_SUM_LEN: usize = 10;

/// The bytes of a range without its entries.
pub(in super::super) const RANGE_LEN: usize = 24;

/// Returns the encoded size of a range.
pub(in super::super) fn range_len(range: &Range) -> usize {
    RANGE_LEN + range.entries.iter().map(entry_len).sum::<usize>()
}

/// Returns whether this node accepts a packet with a list of `bytes`, beside the usual parts of a message. A peer does
/// not know this node's limit, so a request must not allow for a longer answer.
///
/// Protocol: `ask-within-limits`.
pub(in super::super) fn accepts(config: &Config, bytes: usize) -> bool {
    bytes.saturating_add(2 * USUAL_MESSAGE) <= config.limits.decode.max_packet_bytes
}
