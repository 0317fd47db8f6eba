//! The part of a packet that names ended members. It stands outside the message, so that no node takes them for live.

use alloc::vec::Vec;

use crate::basics::protobuf::{Fields, Sink};
use crate::config::limits::DecodeLimits;
use crate::wire::DecodeError;
use crate::wire::reader::{Value, read_fields};
use crate::wire::tidings::decode::entry;
use crate::wire::tidings::tag::ended as tag;
use crate::wire::tidings::{Entry, NodeHash};

/// The fields of `EndedPb`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ended {
    /// The sender's copies of ended members.
    pub(crate) entries: Vec<Entry>,
    /// Asks for a page of the reader's ended members, from this hash on. In the answer, where the next page begins.
    pub(crate) cursor: Option<NodeHash>,
    /// The page is to hold the members that ended within this time.
    pub(crate) within_ms: u64,
    /// The members to leave out of the page, in rising order. If the list is full, the page ends with the last of them.
    pub(crate) known: Vec<NodeHash>,
}

impl Ended {
    /// The most items of each list. A reader ignores the rest.
    pub(crate) const MAX_ITEMS: usize = 100;

    pub(super) fn decode(bytes: &[u8], limits: &DecodeLimits) -> Result<Ended, DecodeError> {
        let mut ended = Ended::default();
        read_fields("EndedPb", bytes, |tag, value| {
            match (tag, value) {
                (tag::ENTRIES, Value::Bytes(body)) if ended.entries.len() < Ended::MAX_ITEMS => {
                    ended.entries.extend(entry(body, limits, &|_| None)?);
                }
                (tag::CURSOR, Value::Fixed64(hash)) => ended.cursor = Some(NodeHash(hash)),
                (tag::WITHIN_MS, Value::Varint(millis)) => ended.within_ms = millis,
                (tag::KNOWN, Value::Bytes(list)) => {
                    let hashes = list.as_chunks().0.iter().take(Ended::MAX_ITEMS);
                    ended.known = hashes.map(|hash| NodeHash(u64::from_le_bytes(*hash))).collect();
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(ended)
    }
}

impl Fields for Ended {
    fn write(&self, out: &mut impl Sink) {
        for entry in &self.entries {
            out.nested(tag::ENTRIES, entry);
        }
        out.fixed64(tag::CURSOR, self.cursor.map(|hash| hash.0));
        out.uint(tag::WITHIN_MS, self.within_ms);
        out.packed(tag::KNOWN, self.known.iter().map(|hash| hash.0.to_le_bytes()));
    }
}
