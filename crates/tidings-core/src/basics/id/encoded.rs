//! The wire encoding of an id.
//!
//! Ids are sent far more often than they are created, and two ids are equal exactly if their encodings are. So each
//! id is encoded once, when it is created.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::{Range, RangeFrom};

use super::Address;
use crate::basics::protobuf::{Fields, LENGTH_DELIMITED, Length, Sink, nested_len, take_varint};

/// The field number of an id, the same in all messages.
pub(crate) const FIELD: u32 = 1;

pub(crate) const NAME: u32 = 1;
pub(crate) const GENERATION_ID: u32 = 2;
pub(crate) const GOSSIP_ADVERTISE_ADDR: u32 = 3;
pub(crate) const TLS_NAME: u32 = 4;

pub(crate) const HOST: u32 = 1;
pub(crate) const PORT: u32 = 2;

/// The offsets of an id's parts within its encoded field.
#[derive(Clone, Copy, Debug)]
pub(super) struct Offsets {
    /// The offset of the id itself, after the field key and length.
    begin: u32,
    name_end: u32,
    name_len: u32,
    /// The offset of `tls_name`, which is the last part.
    tls_name: u32,
}

impl Offsets {
    pub(super) fn id(self) -> RangeFrom<usize> {
        self.begin as usize..
    }

    #[inline]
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
) -> (Box<[u8]>, Offsets) {
    let id = Id { name, generation_id, address, tls_name };
    let id_len = id.body_len();
    // Allocate only once: the id is most of the cost of decoding a stranger's entry.
    let mut field = Vec::with_capacity(nested_len(FIELD, id_len));
    field.head(FIELD, id_len);
    let begin = short(field.len());
    let name_end = begin + short(Length::of(|out| out.bytes(NAME, name)));
    match written.filter(|written| written.len() == id_len) {
        Some(written) => field.raw(written),
        None => id.write(&mut field),
    }
    let tls_name = short(field.len() - tls_name.len());
    (field.into_boxed_slice(), Offsets { begin, name_end, name_len: short(name.len()), tls_name })
}

/// Returns the name in an encoded id, or `None` if the name is not its first field. This node always writes it first.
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
        len = take_varint(&mut rest)?;
    }
    rest.get(..usize::try_from(len).ok()?)
}

/// Converts an offset to `u32`. No id reaches 4 GiB; one that did would lose parts.
fn short(place: usize) -> u32 {
    u32::try_from(place).unwrap_or(u32::MAX)
}

struct Id<'a> {
    name: &'a [u8],
    generation_id: u64,
    address: &'a Address,
    tls_name: &'a [u8],
}

impl Fields for Id<'_> {
    #[inline]
    fn write(&self, out: &mut impl Sink) {
        out.bytes(NAME, self.name);
        out.uint(GENERATION_ID, self.generation_id);
        out.nested(GOSSIP_ADVERTISE_ADDR, self.address);
        out.bytes(TLS_NAME, self.tls_name);
    }
}

impl Fields for Address {
    #[inline]
    fn write(&self, out: &mut impl Sink) {
        out.bytes(HOST, self.host_bytes());
        out.uint(PORT, self.port());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_id_has_correct_length_prefix_and_offsets() {
        for len in [0, 1, 100, 127, 128, 20_000] {
            for number in [0, 1, 127, 128, u64::MAX] {
                let (text, port) = ("x".repeat(len), u16::try_from(number).unwrap_or(u16::MAX));
                let address = Address::new(text.as_str(), port);
                let (field, places) = encode(text.as_bytes(), number, &address, text.as_bytes(), None);
                let mut head = Vec::new();
                let begin = places.id().start;
                head.head(FIELD, field.len() - begin);
                assert_eq!(field[..begin], head[..], "{len} {number}");
                if len > 0 {
                    assert_eq!(name(&field[places.id()]), Some(text.as_bytes()));
                }
                assert_eq!((&field[places.name()], &field[places.tls_name()]), (text.as_bytes(), text.as_bytes()));
            }
        }
    }
}
