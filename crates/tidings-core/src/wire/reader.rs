//! Reads the fields of a protobuf message one by one, without copying.
//!
//! Messages with repeated entries are read this way instead of as a whole, so that limits apply before anything is
//! allocated. An empty entry takes 2 bytes in a packet, but 160 as a generated type.

use alloc::sync::Arc;

use crate::basics::id::refused_char;
use crate::basics::protobuf::take_varint;
use crate::config::limits::DecodeLimits;
use crate::wire::DecodeError;

/// The field number of the cluster id, the same in the packets of both dialects.
pub(in crate::wire) const CLUSTER_ID: u32 = 1;

/// One field's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::wire) enum Value<'a> {
    /// An integer, a bool or an enum.
    Varint(u64),
    /// A string or a nested message.
    Bytes(&'a [u8]),
    /// 4 bytes, little-endian.
    Fixed32(u32),
    /// 8 bytes, little-endian.
    Fixed64(u64),
}

/// The maximum nesting depth of groups, the same as in protobuf's own decoders.
const MAX_GROUPS: usize = 100;

/// Calls `take` for each field of `bytes`, in wire order. `message` is the message's name in the schema, for errors.
///
/// Stops at the first error. Skips groups, which proto3 no longer has. `take` should skip any field whose wire type
/// differs from the schema's, because protobuf treats that as an unknown field.
#[inline]
pub(in crate::wire) fn read_fields<'a>(
    message: &'static str,
    bytes: &'a [u8],
    mut take: impl FnMut(u32, Value<'a>) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let mut fields = Fields { rest: bytes };
    while !fields.rest.is_empty() {
        match fields.part().ok_or(DecodeError::NotProtobuf { message })? {
            (tag, Part::Value(value)) => take(tag, value)?,
            (tag, Part::GroupStart) => fields.skip_group(tag).ok_or(DecodeError::NotProtobuf { message })?,
            (_, Part::GroupEnd) => return Err(DecodeError::NotProtobuf { message }),
        }
    }
    Ok(())
}

/// Returns how often the field `tag` occurs in a message. Allocates nothing.
pub(crate) fn count_fields(message: &'static str, bytes: &[u8], tag: u32) -> Result<usize, DecodeError> {
    let mut count = 0;
    read_fields(message, bytes, |found, _| {
        count += usize::from(found == tag);
        Ok(())
    })?;
    Ok(count)
}

/// Reads a packet of either dialect, and returns its cluster id. Calls `take` for all other fields.
pub(in crate::wire) fn read_packet<'a>(
    message: &'static str,
    bytes: &'a [u8],
    limits: &DecodeLimits,
    mut take: impl FnMut(u32, Value<'a>) -> Result<(), DecodeError>,
) -> Result<Arc<str>, DecodeError> {
    if bytes.len() > limits.max_packet_bytes {
        return Err(DecodeError::TooLong { len: bytes.len(), limit: limits.max_packet_bytes });
    }
    let mut cluster_id = "";
    read_fields(message, bytes, |tag, value| {
        let (CLUSTER_ID, Value::Bytes(id)) = (tag, value) else { return take(tag, value) };
        if id.len() > limits.max_name_bytes {
            return Err(DecodeError::ClusterIdTooLong { len: id.len(), limit: limits.max_name_bytes });
        }
        cluster_id = text(message, id)?;
        refused_char(cluster_id).map_or(Ok(()), |character| Err(DecodeError::ClusterIdRefused { character }))
    })?;
    // Most packets of the tidings dialect have none, and the default allocates nothing.
    Ok(if cluster_id.is_empty() { Arc::default() } else { Arc::from(cluster_id) })
}

/// Checks that a string in `message` is UTF-8.
pub(in crate::wire) fn text<'a>(message: &'static str, bytes: &'a [u8]) -> Result<&'a str, DecodeError> {
    core::str::from_utf8(bytes).map_err(|_| DecodeError::NotProtobuf { message })
}

/// Converts a varint to the schema's uint32. Protobuf keeps the low 32 bits.
#[allow(clippy::cast_possible_truncation, reason = "that is the rule")]
pub(in crate::wire) fn uint32(value: u64) -> u32 {
    value as u32
}

/// What follows a field's number.
enum Part<'a> {
    Value(Value<'a>),
    GroupStart,
    GroupEnd,
}

/// The unread rest of a message.
struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Reads the next field's number and what follows it. Returns `None` if the field is malformed or truncated.
    #[inline(always)]
    fn part(&mut self) -> Option<(u32, Part<'a>)> {
        let key = u32::try_from(self.varint()?).ok()?;
        let part = match key & 7 {
            0 => Part::Value(Value::Varint(self.varint()?)),
            1 => Part::Value(Value::Fixed64(u64::from_le_bytes(self.take(8)?.try_into().ok()?))),
            2 => {
                let len = usize::try_from(self.varint()?).ok()?;
                Part::Value(Value::Bytes(self.take(len)?))
            }
            3 => Part::GroupStart,
            4 => Part::GroupEnd,
            5 => Part::Value(Value::Fixed32(u32::from_le_bytes(self.take(4)?.try_into().ok()?))),
            _ => return None,
        };
        let tag = key >> 3;
        if tag == 0 { None } else { Some((tag, part)) }
    }

    /// Skips the rest of the group `tag`, including nested groups.
    #[inline(never)]
    fn skip_group(&mut self, tag: u32) -> Option<()> {
        let mut open = [0; MAX_GROUPS];
        open[0] = tag;
        let mut depth = 1;
        while depth > 0 {
            match self.part()? {
                (_, Part::Value(_)) => {}
                (tag, Part::GroupStart) => {
                    *open.get_mut(depth)? = tag;
                    depth += 1;
                }
                (tag, Part::GroupEnd) => {
                    depth -= 1;
                    if open[depth] != tag {
                        return None;
                    }
                }
            }
        }
        Some(())
    }

    #[inline]
    fn varint(&mut self) -> Option<u64> {
        // Fast path: nearly all varints (field keys, lengths, small numbers) take one or two bytes.
        let (value, rest) = match self.rest {
            [first @ ..0x80, rest @ ..] => (u64::from(*first), rest),
            [first, second @ ..0x80, rest @ ..] => (u64::from(*first & 0x7f) | u64::from(*second) << 7, rest),
            _ => return self.long_varint(),
        };
        self.rest = rest;
        Some(value)
    }

    #[inline(never)]
    fn long_varint(&mut self) -> Option<u64> {
        take_varint(&mut self.rest)
    }

    #[inline]
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(taken)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;

    fn read(bytes: &[u8]) -> Result<Vec<(u32, Value<'_>)>, DecodeError> {
        let mut fields = Vec::new();
        let mut take = |tag, value| {
            fields.push((tag, value));
            Ok(())
        };
        read_fields("PacketPb", bytes, &mut take)?;
        Ok(fields)
    }

    #[test]
    fn every_wire_type_of_proto3_is_read() {
        let bytes = [0x08, 0x96, 0x01, 0x12, 2, b'h', b'i', 0x1d, 1, 2, 3, 4, 0x21, 1, 2, 3, 4, 5, 6, 7, 8];
        let fields = vec![
            (1, Value::Varint(150)),
            (2, Value::Bytes(b"hi")),
            (3, Value::Fixed32(0x0403_0201)),
            (4, Value::Fixed64(0x0807_0605_0403_0201)),
        ];
        assert_eq!(read(&bytes), Ok(fields));
    }

    #[test]
    fn largest_varint_decodes_and_overflow_is_refused() {
        let mut bytes = [0xff; 11];
        bytes[0] = 0x08;
        bytes[10] = 0x01;
        assert_eq!(read(&bytes), Ok(vec![(1, Value::Varint(u64::MAX))]));
        bytes[10] = 0x02;
        assert!(read(&bytes).is_err());
        bytes[10] = 0x81;
        assert!(read(&bytes).is_err());
    }

    #[test]
    fn nested_protobuf_groups_are_skipped() {
        // Group 1 with a number, text that looks like its end, and group 2 with group 1 in it.
        let group = [0x0b, 0x08, 1, 0x12, 1, 0x0c, 0x13, 0x0b, 0x0c, 0x14, 0x0c];
        let bytes = [&[0x08, 1][..], &group, &[0x10, 2], &group].concat();
        assert_eq!(read(&bytes), Ok(vec![(1, Value::Varint(1)), (2, Value::Varint(2))]));

        let nested = |depth| [vec![0x0b; depth], vec![0x0c; depth]].concat();
        assert_eq!(read(&nested(MAX_GROUPS)), Ok(vec![]));
        assert!(read(&nested(MAX_GROUPS + 1)).is_err());
    }

    #[test]
    fn truncated_or_invalid_field_is_an_error() {
        let cases: [&[u8]; 12] = [
            &[0x08],
            &[0x08, 0x80],
            &[0x12, 2, b'h'],
            &[0x12, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
            &[0x1d, 1, 2, 3],
            &[0x21, 1, 2, 3, 4, 5, 6, 7],
            // Groups: not ended, ended by another number, only ended, with an end inside that is cut off.
            &[0x0b, 0x08, 1],
            &[0x0b, 0x14],
            &[0x0c],
            &[0x0b, 0x12, 2, 0x0c],
            &[0x00, 0x00],
            &[0x80, 0x80, 0x80, 0x80, 0x10, 0x00],
        ];
        for bytes in cases {
            assert_eq!(read(bytes), Err(DecodeError::NotProtobuf { message: "PacketPb" }), "{bytes:?}");
        }
    }
}
