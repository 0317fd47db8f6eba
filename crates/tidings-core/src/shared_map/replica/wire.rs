//! Converts the messages of `proto/shared_map.proto` to and from prost's types, and checks what peers send.

#[rustfmt::skip]
#[allow(dead_code, clippy::all, unreachable_pub, unused_qualifications, reason = "written by prost-build")]
mod generated;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use prost::Message as _;

use super::entry::SharedEntry;
use super::view::BUCKETS;
use crate::basics::map_names::TAG;
use crate::wire::count_fields;
use generated::{EntryPb, MessagePb};

pub(super) use generated::KindPb as Kind;

/// The most entries in a message. A full page of the shortest entries has fewer.
const MAX_ENTRIES: usize = 1_024;

/// The field number of `MessagePb::entries`.
const ENTRIES_FIELD: u32 = 6;

/// A valid `MessagePb`. The schema explains the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) kind: Kind,
    pub(super) hash: u64,
    pub(super) is_open: bool,
    pub(super) buckets: Vec<u64>,
    pub(super) after: String,
    pub(super) entries: Vec<SharedEntry>,
    pub(super) ticket: u64,
    pub(super) is_alone: bool,
}

impl Message {
    pub(super) fn new(kind: Kind) -> Message {
        Message { kind, ..Message::default() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let message = MessagePb {
            kind: self.kind.into(),
            hash: Some(self.hash),
            is_open: self.is_open,
            buckets: self.buckets.iter().flat_map(|hash| hash.to_le_bytes()).collect(),
            after: self.after.clone(),
            entries: self.entries.iter().map(encode_entry).collect(),
            ticket: self.ticket,
            is_alone: self.is_alone,
        };
        [TAG, &message.encode_to_vec()].concat()
    }

    /// Returns `None` unless the message and all its entries are valid.
    pub(super) fn decode(body: &[u8]) -> Option<Message> {
        let bytes = body.strip_prefix(TAG)?;
        // prost builds all entries before any can be checked, and an empty one grows from 2 bytes to 56.
        if count_fields("MessagePb", bytes, ENTRIES_FIELD).ok()? > MAX_ENTRIES {
            return None;
        }

        let message = MessagePb::decode(bytes).ok()?;
        if !message.buckets.is_empty() && message.buckets.len() != 8 * BUCKETS {
            return None;
        }

        Some(Message {
            kind: message.kind(),
            hash: message.hash(),
            is_open: message.is_open,
            buckets: message.buckets.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect(),
            after: message.after,
            entries: message.entries.into_iter().map(decode_entry).collect::<Option<_>>()?,
            ticket: message.ticket,
            is_alone: message.is_alone,
        })
    }
}

/// Returns an upper bound on the bytes that an entry takes in a message.
pub(super) fn encoded_len(entry: &SharedEntry) -> usize {
    entry.key.len() + entry.value.as_ref().map_or(0, |value| value.len()) + 20
}

fn encode_entry(entry: &SharedEntry) -> EntryPb {
    EntryPb { key: String::from(&*entry.key), value: entry.value.as_deref().map(String::from), stamp: entry.stamp }
}

fn decode_entry(entry: EntryPb) -> Option<SharedEntry> {
    let entry = SharedEntry { key: entry.key.into(), value: entry.value.map(Arc::from), stamp: entry.stamp };
    entry.check().ok()?;
    Some(entry)
}
