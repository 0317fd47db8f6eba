//! The part of a packet that asks for missed broadcasts. It stands outside the message.

use alloc::collections::BTreeSet;

use crate::basics::compact;
use crate::basics::protobuf::{Fields, Sink};
use crate::wire::DecodeError;
use crate::wire::reader::{Value, read_fields};
use crate::wire::tidings::tag::broadcast_pull as tag;

/// The fields of `BroadcastPullPb`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BroadcastPull {
    /// The ids of the broadcasts to leave out.
    pub(crate) held: BTreeSet<u64>,
    /// The page is to hold only broadcasts that were sent within this time.
    pub(crate) within_ms: u64,
    /// In a reply, where the next page begins. The next request repeats it.
    pub(crate) cursor: u64,
}

impl BroadcastPull {
    /// The maximum number of broadcasts that a node holds. A reader ignores further ids.
    pub(crate) const MAX_HELD: usize = 256;

    pub(super) fn decode(bytes: &[u8]) -> Result<BroadcastPull, DecodeError> {
        let mut pull = BroadcastPull::default();
        read_fields("BroadcastPullPb", bytes, |tag, value| {
            match (tag, value) {
                (tag::HELD, Value::Bytes(list)) => {
                    let ids = list.as_chunks().0.iter().take(BroadcastPull::MAX_HELD);
                    pull.held = compact::collect(ids.map(|id| u64::from_le_bytes(*id)));
                }
                (tag::WITHIN_MS, Value::Varint(millis)) => pull.within_ms = millis,
                (tag::CURSOR, Value::Varint(cursor)) => pull.cursor = cursor,
                _ => {}
            }
            Ok(())
        })?;
        Ok(pull)
    }
}

impl Fields for BroadcastPull {
    fn write(&self, out: &mut impl Sink) {
        out.packed(tag::HELD, self.held.iter().map(|id| id.to_le_bytes()));
        out.uint(tag::WITHIN_MS, self.within_ms);
        out.uint(tag::CURSOR, self.cursor);
    }
}
