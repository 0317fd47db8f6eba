//! Writes protobuf fields, and reads varints. The same code measures a message and encodes it, so the two cannot
//! disagree.
//!
//! prost has such helpers too, but they are not part of its public API.

use alloc::vec::Vec;

/// Protobuf's wire types.
const VARINT: u64 = 0;
const FIXED64: u64 = 1;
pub(crate) const LENGTH_DELIMITED: u64 = 2;
pub(crate) const FIXED32: u64 = 5;

/// The length of the longest varint. Its last byte holds only the 64th bit.
const MAX_VARINT_LEN: usize = 10;

/// A protobuf message.
pub(crate) trait Fields {
    /// Writes the fields in order of their numbers, as Python's protobuf does.
    fn write(&self, out: &mut impl Sink);

    /// Returns the length of the fields in bytes.
    #[inline]
    fn body_len(&self) -> usize {
        Length::of(|out| self.write(out))
    }

    /// Returns the encoded fields. Allocates once.
    fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.body_len());
        self.write(&mut out);
        out
    }
}

/// What fields are written to: a buffer, or a [`Length`].
pub(crate) trait Sink: Sized {
    /// Writes bytes that are encoded already.
    fn raw(&mut self, bytes: &[u8]);

    /// Writes a varint: seven bits per byte, the lowest first.
    fn varint(&mut self, value: u64);

    /// Writes a nested message, even if it is empty.
    fn nested(&mut self, tag: u32, body: &impl Fields);

    /// Writes the key and the length of a field whose `len` bytes follow.
    #[inline]
    fn head(&mut self, tag: u32, len: usize) {
        self.varint(u64::from(tag) << 3 | LENGTH_DELIMITED);
        self.varint(len as u64);
    }

    /// Writes a string or bytes, unless they are empty.
    #[inline]
    fn bytes(&mut self, tag: u32, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.head(tag, bytes.len());
            self.raw(bytes);
        }
    }

    /// Writes a list of numbers of `N` bytes each, unless it is empty.
    fn packed<const N: usize>(&mut self, tag: u32, numbers: impl ExactSizeIterator<Item = [u8; N]>) {
        if numbers.len() > 0 {
            self.head(tag, N * numbers.len());
            for number in numbers {
                self.raw(&number);
            }
        }
    }

    /// Writes an integer, unless it is zero.
    #[inline]
    fn uint(&mut self, tag: u32, value: impl Into<u64>) {
        let value = value.into();
        if value != 0 {
            self.optional(tag, Some(value));
        }
    }

    /// Writes an optional integer. `Some(0)` is written too.
    #[inline]
    fn optional(&mut self, tag: u32, value: Option<u64>) {
        if let Some(value) = value {
            self.varint(u64::from(tag) << 3 | VARINT);
            self.varint(value);
        }
    }

    /// Writes four bytes, little-endian, unless `value` is `None`.
    #[inline]
    fn fixed32(&mut self, tag: u32, value: Option<u32>) {
        if let Some(value) = value {
            self.varint(u64::from(tag) << 3 | FIXED32);
            self.raw(&value.to_le_bytes());
        }
    }

    /// Writes eight bytes, little-endian, unless `value` is `None`.
    #[inline]
    fn fixed64(&mut self, tag: u32, value: impl Into<Option<u64>>) {
        if let Some(value) = value.into() {
            self.varint(u64::from(tag) << 3 | FIXED64);
            self.raw(&value.to_le_bytes());
        }
    }
}

impl Sink for Vec<u8> {
    #[inline]
    fn raw(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }

    #[inline]
    #[allow(clippy::cast_possible_truncation, reason = "the low seven bits are what is wanted")]
    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.push(value as u8);
    }

    #[inline]
    fn nested(&mut self, tag: u32, body: &impl Fields) {
        self.head(tag, body.body_len());
        body.write(self);
    }
}

/// Counts the bytes that a buffer would receive.
pub(crate) struct Length(usize);

impl Length {
    /// Returns the number of bytes that `write` writes.
    #[inline]
    pub(crate) fn of(write: impl FnOnce(&mut Length)) -> usize {
        let mut length = Length(0);
        write(&mut length);
        length.0
    }
}

impl Sink for Length {
    #[inline]
    fn raw(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    #[inline]
    fn varint(&mut self, value: u64) {
        self.0 += varint_len(value);
    }

    #[inline]
    fn nested(&mut self, tag: u32, body: &impl Fields) {
        self.0 += nested_len(tag, body.body_len());
    }
}

/// Returns the length of a nested message with its key and its length prefix.
#[inline]
pub(crate) fn nested_len(tag: u32, body_len: usize) -> usize {
    Length::of(|out| out.head(tag, body_len)) + body_len
}

/// Returns the length of `value` as a varint.
#[inline]
fn varint_len(value: u64) -> usize {
    let bits = (value | 1).ilog2() + 1;
    // Up to 64 bits, this equals `bits.div_ceil(7)`, which takes more instructions.
    ((9 * bits + 64) / 64) as usize
}

/// Takes a varint from the front of `rest`. Returns `None` if it is truncated or exceeds 64 bits.
#[inline]
pub(crate) fn take_varint(rest: &mut &[u8]) -> Option<u64> {
    // Both arms do the same, but the first compiles without a bounds check for each byte.
    let (value, len) = match rest.first_chunk::<MAX_VARINT_LEN>() {
        Some(chunk) => read_varint(chunk)?,
        None => read_varint(rest)?,
    };
    *rest = &rest[len..];
    Some(value)
}

/// Returns the value and the length of the varint that `bytes` begin with.
#[inline(always)]
fn read_varint(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0;
    for index in 0..MAX_VARINT_LEN - 1 {
        let byte = *bytes.get(index)?;
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return Some((value, index + 1));
        }
    }

    let last = *bytes.get(MAX_VARINT_LEN - 1)?;
    if last > 1 { None } else { Some((value | u64::from(last) << 63, MAX_VARINT_LEN)) }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use prost::encoding::{decode_varint, encoded_len_varint};

    use super::*;

    #[test]
    fn varints_are_as_long_as_in_prost() {
        for shift in 0..64 {
            for value in [0, 1 << shift, u64::MAX >> shift] {
                assert_eq!(varint_len(value), encoded_len_varint(value), "{value}");
            }
        }
    }

    #[test]
    fn varints_are_read_and_refused_as_in_prost() {
        for len in 0..=MAX_VARINT_LEN + 1 {
            for filler in [0x80, 0xa5, 0xff] {
                for last in 0..=u8::MAX {
                    for tail in [&[][..], &[last], &[last, 1], &[last; 12]] {
                        let bytes = [&vec![filler; len], tail].concat();
                        let (mut our_rest, mut their_rest) = (&bytes[..], &bytes[..]);
                        let ours = take_varint(&mut our_rest).map(|value| (value, our_rest));
                        let theirs = decode_varint(&mut their_rest).ok().map(|value| (value, their_rest));
                        assert_eq!(ours, theirs, "{bytes:x?}");
                    }
                }
            }
        }
    }
}
