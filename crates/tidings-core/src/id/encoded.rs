//! The wire encoding of an id and the protobuf fields it consists of.
//!
//! Ids are sent far more often than they are created, and two ids are equal exactly if their encodings are. So each
//! id is encoded once, when it is created.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::{Range, RangeFrom};

use prost::encoding::decode_varint;

use super::Address;

/// The field number of an id, the same in all messages.
pub(crate) const FIELD: u32 = 1;

pub(crate) const NAME: u32 = 1;
pub(crate) const GENERATION_ID: u32 = 2;
pub(crate) const GOSSIP_ADVERTISE_ADDR: u32 = 3;
pub(crate) const TLS_NAME: u32 = 4;

pub(crate) const HOST: u32 = 1;
pub(crate) const PORT: u32 = 2;

/// Protobuf's wire types.
const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;

/// The offsets of an id's parts within its encoded field.
#[derive(Clone, Copy, Debug)]
pub(super) struct Places {
    /// The offset of the id itself, after the field key and length.
    begin: u32,
    name_end: u32,
    name_len: u32,
    /// The offset of `tls_name`, which is the last part.
    tls_name: u32,
}

impl Places {
    pub(super) fn id(self) -> RangeFrom<usize> {
        self.begin as usize..
    }

    pub(super) fn name(self) -> Range<usize> {
        (self.name_end - self.name_len) as usize..self.name_end as usize
    }

    pub(super) fn tls_name(self) -> RangeFrom<usize> {
        self.tls_name as usize..
    }
}

/// Encodes an id as a field, and returns the offsets of its parts.
///
/// `written` is another node's encoding of the same id, if that has the parts in order. If it has the expected length,
/// it is identical to this node's encoding, and is copied.
pub(super) fn encode(
    name: &[u8],
    generation_id: u64,
    address: &Address,
    tls_name: &[u8],
    written: Option<&[u8]>,
) -> (Box<[u8]>, Places) {
    let (host, port) = (address.host_bytes(), u64::from(address.port()));
    let place_len = string_len(host.len()) + uint_len(port);
    let id_len = string_len(name.len()) + uint_len(generation_id) + nested_len(place_len) + string_len(tls_name.len());

    // Allocate only once: the id is most of the cost of decoding a stranger's entry.
    let mut field = Vec::with_capacity(nested_len(id_len));
    put_nested(&mut field, FIELD, id_len);
    let begin = short(field.len());
    let name_end = begin + short(string_len(name.len()));
    match written.filter(|written| written.len() == id_len) {
        Some(written) => field.extend_from_slice(written),
        None => {
            put_string(&mut field, NAME, name);
            put_uint(&mut field, GENERATION_ID, generation_id);
            put_nested(&mut field, GOSSIP_ADVERTISE_ADDR, place_len);
            put_string(&mut field, HOST, host);
            put_uint(&mut field, PORT, port);
            put_string(&mut field, TLS_NAME, tls_name);
        }
    }
    let tls_name = short(field.len() - tls_name.len());
    (field.into_boxed_slice(), Places { begin, name_end, name_len: short(name.len()), tls_name })
}

/// Returns the name in an encoded id. Returns `None` if the id does not start with its name, as this node's encodings
/// do.
#[inline]
pub(crate) fn name(id: &[u8]) -> Option<&[u8]> {
    const KEY: u64 = (NAME as u64) << 3 | LENGTH_DELIMITED;
    let (key, rest) = id.split_first()?;
    let (len, mut rest) = rest.split_first()?;
    if u64::from(*key) != KEY {
        return None;
    }
    let mut len = u64::from(*len);
    if len >= 0x80 {
        rest = id.get(1..)?;
        len = decode_varint(&mut rest).ok()?;
    }
    rest.get(..usize::try_from(len).ok()?)
}

/// Converts an offset to `u32`. No id reaches 4 GiB; one that did would lose parts.
fn short(place: usize) -> u32 {
    u32::try_from(place).unwrap_or(u32::MAX)
}

/// Returns the length of a nested message's field. All field keys in an id take one byte.
fn nested_len(body_len: usize) -> usize {
    1 + varint_len(body_len as u64) + body_len
}

/// Returns the length of a string field.
fn string_len(len: usize) -> usize {
    if len == 0 { 0 } else { nested_len(len) }
}

/// Returns the length of an integer field.
fn uint_len(value: u64) -> usize {
    if value == 0 { 0 } else { 1 + varint_len(value) }
}

/// Returns the length of a varint: seven bits per byte, and at least one byte.
fn varint_len(value: u64) -> usize {
    (70 - (value | 1).leading_zeros() as usize) / 7
}

/// Writes the field key and length of a nested message, even if its body is empty.
pub(crate) fn put_nested(out: &mut Vec<u8>, tag: u32, body_len: usize) {
    put_varint(out, u64::from(tag) << 3 | LENGTH_DELIMITED);
    put_varint(out, body_len as u64);
}

/// Writes a string field, unless the string is empty.
pub(crate) fn put_string(out: &mut Vec<u8>, tag: u32, text: &[u8]) {
    if !text.is_empty() {
        put_nested(out, tag, text.len());
        out.extend_from_slice(text);
    }
}

/// Writes an integer field, unless the value is zero.
#[inline]
pub(crate) fn put_uint(out: &mut Vec<u8>, tag: u32, value: u64) {
    if value != 0 {
        put_optional(out, tag, Some(value));
    }
}

/// Writes an optional integer field. `Some(0)` is written too.
#[inline]
pub(crate) fn put_optional(out: &mut Vec<u8>, tag: u32, value: Option<u64>) {
    if let Some(value) = value {
        put_varint(out, u64::from(tag) << 3 | VARINT);
        put_varint(out, value);
    }
}

/// Writes a varint: seven bits per byte, the lowest first.
#[inline]
#[allow(clippy::cast_possible_truncation, reason = "the low seven bits are what is wanted")]
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_the_length_that_was_foretold() {
        for len in [0, 1, 100, 127, 128, 20_000] {
            for number in [0, 1, 127, 128, u64::MAX] {
                let (text, port) = ("x".repeat(len), u16::try_from(number).unwrap_or(u16::MAX));
                let address = Address::new(text.as_str(), port);
                let (field, places) = encode(text.as_bytes(), number, &address, text.as_bytes(), None);
                let mut head = Vec::new();
                let begin = places.id().start;
                put_nested(&mut head, FIELD, field.len() - begin);
                assert_eq!(field[..begin], head[..], "{len} {number}");
                if len > 0 {
                    assert_eq!(name(&field[places.id()]), Some(text.as_bytes()));
                }
                assert_eq!((&field[places.name()], &field[places.tls_name()]), (text.as_bytes(), text.as_bytes()));
            }
        }
    }
}
