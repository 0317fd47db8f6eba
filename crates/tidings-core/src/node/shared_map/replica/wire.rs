//! The messages of `proto/shared_map.proto`.
//!
//! They are read field by field, so that decoding stops at the first invalid entry.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field};

use super::entry::SharedEntry;
use super::view::BUCKETS;
use crate::basics::map_names::TAG;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Unknown = 0,
    Ask = 1,
    Tell = 2,
    Offer = 3,
    Fetch = 4,
    Page = 5,
    LastPage = 6,
    Store = 7,
    Stored = 8,
}

impl Kind {
    fn from_number(number: u64) -> Kind {
        use Kind::{Ask, Fetch, LastPage, Offer, Page, Store, Stored, Tell};
        let kinds = [Ask, Tell, Offer, Fetch, Page, LastPage, Store, Stored];
        kinds.into_iter().find(|kind| *kind as u64 == number).unwrap_or_default()
    }
}

/// A `MessagePb`. The schema explains the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) kind: Kind,
    pub(super) hash: u64,
    pub(super) is_open: bool,
    pub(super) buckets: Vec<u64>,
    pub(super) after: String,
    pub(super) entries: Vec<SharedEntry>,
    pub(super) ticket: u64,
}

impl Message {
    pub(super) fn new(kind: Kind) -> Message {
        Message { kind, ..Message::default() }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = TAG.to_vec();
        put_number(&mut out, 1, self.kind as u64);
        encode_key(2, WireType::SixtyFourBit, &mut out);
        out.extend_from_slice(&self.hash.to_le_bytes());
        put_number(&mut out, 3, self.is_open.into());

        let mut field = Vec::new();
        for hash in &self.buckets {
            field.extend_from_slice(&hash.to_le_bytes());
        }
        for (number, bytes) in [(4, &field[..]), (5, self.after.as_bytes())] {
            if !bytes.is_empty() {
                put_bytes(&mut out, number, bytes);
            }
        }

        for entry in &self.entries {
            field.clear();
            put_bytes(&mut field, 1, entry.key.as_bytes());
            if let Some(value) = &entry.value {
                put_bytes(&mut field, 2, value.as_bytes());
            }
            put_number(&mut field, 3, entry.stamp);
            put_bytes(&mut out, 6, &field);
        }
        put_number(&mut out, 7, self.ticket);
        out
    }

    /// Returns `None` unless the message and all its entries are valid.
    pub(super) fn decode(body: &[u8]) -> Option<Message> {
        let mut rest = body.strip_prefix(TAG)?;
        let mut message = Message::default();
        while !rest.is_empty() {
            match take_field(&mut rest)? {
                (1, Field::Number(kind)) => message.kind = Kind::from_number(kind),
                (2, Field::Fixed(hash)) => message.hash = hash,
                (3, Field::Number(is_open)) => message.is_open = is_open != 0,
                (4, Field::Bytes(hashes)) if hashes.len() == 8 * BUCKETS => {
                    message.buckets = hashes.as_chunks().0.iter().map(|hash| u64::from_le_bytes(*hash)).collect();
                }
                (5, Field::Bytes(after)) => message.after = str::from_utf8(after).ok()?.to_owned(),
                (6, Field::Bytes(entry)) => message.entries.push(decode_entry(entry)?),
                (7, Field::Number(ticket)) => message.ticket = ticket,
                (1..=7, _) => return None,
                _ => {}
            }
        }
        Some(message)
    }
}

/// Returns an upper bound on the bytes that an entry takes in a message.
pub(super) fn encoded_len(entry: &SharedEntry) -> usize {
    entry.key.len() + entry.value.as_ref().map_or(0, |value| value.len()) + 20
}

fn decode_entry(mut rest: &[u8]) -> Option<SharedEntry> {
    let (mut key, mut value, mut stamp) = ("", None, 0);
    while !rest.is_empty() {
        match take_field(&mut rest)? {
            (1, Field::Bytes(bytes)) => key = str::from_utf8(bytes).ok()?,
            (2, Field::Bytes(bytes)) => value = Some(str::from_utf8(bytes).ok()?.into()),
            (3, Field::Number(number)) => stamp = number,
            (1..=3, _) => return None,
            _ => {}
        }
    }

    let entry = SharedEntry { key: key.into(), value, stamp };
    entry.check().ok()?;
    Some(entry)
}

enum Field<'a> {
    Number(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
    Other,
}

fn take_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, Field<'a>)> {
    let (number, wire_type) = decode_key(rest).ok()?;
    let field = match wire_type {
        WireType::Varint => Field::Number(decode_varint(rest).ok()?),
        WireType::SixtyFourBit => Field::Fixed(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?)),
        WireType::LengthDelimited => {
            let len = usize::try_from(decode_varint(rest).ok()?).ok()?;
            Field::Bytes(rest.split_off(..len)?)
        }
        _ => {
            skip_field(wire_type, number, rest, DecodeContext::default()).ok()?;
            Field::Other
        }
    };
    Some((number, field))
}

fn put_number(out: &mut Vec<u8>, field: u32, number: u64) {
    if number != 0 {
        encode_key(field, WireType::Varint, out);
        encode_varint(number, out);
    }
}

fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}
