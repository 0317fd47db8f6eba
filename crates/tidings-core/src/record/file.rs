//! The format of recordings: records, and how they are framed.
//!
//! A recording starts with the eight bytes `TIDINGS\n` and the number of the format, [`FORMAT`], as a little-endian
//! `u32`. Records follow. Each has the payload's length as a little-endian `u32`, the same number with all bits
//! inverted, a checksum as a little-endian `u64`, and the payload. The checksum is the XXH3-64 of the payload, seeded
//! with the record's number, from 0.
//!
//! | payload | encoding | read by |
//! |---|---|---|
//! | the summary, from format 13 on | JSON | every later version |
//! | the checkpoint: all fields of the node, so that none can be forgotten | postcard | versions with the same format |
//! | any number of inputs, each with its time, and each followed by its outputs | postcard | every later version |
//!
//! Inputs are recorded before the node handles them, so if the node panics, the cause is the last record in the file.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::error::ReadError;
use super::input::Input;
use super::output::{Output, SentDatagram};
use super::summarise::summarise;
use crate::basics::time::Instant;
use crate::node::Node;

/// The version of the format. It increases whenever the state of a node changes its shape, but at most once per release.
///
/// Inputs and outputs of all formats in `FIRST_WRITTEN_BY` must stay readable. So add new enum variants at the end, and
/// if a type gains a field, read older formats with a type that lacks it.
pub const FORMAT: u32 = 13;

/// The first format whose recordings begin with a summary.
pub(super) const FIRST_WITH_SUMMARY: u32 = 13;

/// The commit that first wrote each released format. That commit can replay such recordings.
pub(super) const FIRST_WRITTEN_BY: [(u32, &str); 12] = [
    (2, "3cc0002"),
    (3, "63bdc72"),
    (4, "853b2dc"),
    (5, "4f8477e"),
    (6, "bcde5e7"),
    (7, "f7c3bb0"),
    (8, "8c1e255"),
    (9, "e4683b3"),
    (10, "65c559d"),
    (11, "276d219"),
    (12, "ed416ffe"),
    (13, "b960f7de"),
];

pub(super) const MAGIC: [u8; 8] = *b"TIDINGS\n";
/// The length of the magic and the format number.
pub(super) const PREAMBLE_LEN: usize = 12;
/// The length of a record's header: length, inverted length and checksum.
const HEADER_LEN: usize = 16;

/// Any record after the checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) enum Record<'a> {
    Input {
        at: Instant,
        #[serde(borrow)]
        input: Input<'a>,
    },
    Output(Output),
    /// The outputs of a step that also sent datagrams.
    OutputAndDatagrams(Output, Vec<SentDatagram>),
}

/// The borrowed form of [`Record`], for writing.
#[derive(Serialize)]
#[serde(rename = "Record")]
enum RecordRef<'a> {
    Input { at: Instant, input: &'a Input<'a> },
    Output(&'a Output),
    OutputAndDatagrams(&'a Output, &'a [SentDatagram]),
}

/// Encodes the start of a recording. Returns `None` if the summary or the checkpoint is too long for one record.
pub(super) fn encode_checkpoint(node: &Node) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    bytes.extend_from_slice(&MAGIC);
    bytes.extend_from_slice(&FORMAT.to_le_bytes());
    let summary = serde_json::to_vec(&summarise(node)?).ok()?;
    let mut writer = Writer { records: 0 };
    writer
        .frame(&mut bytes, |bytes| {
            bytes.extend_from_slice(&summary);
            Ok(())
        })
        .ok()?;
    writer.append(&mut bytes, node).ok()?;
    Some(bytes)
}

/// A payload cannot be encoded, or is too long for one record.
#[derive(Debug)]
pub(super) struct Unwritable;

/// Appends records, and numbers them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Writer {
    pub(super) records: u64,
}

impl Writer {
    pub(super) fn after_checkpoint() -> Writer {
        Writer { records: 2 }
    }

    pub(super) fn input(&mut self, buffer: &mut Vec<u8>, at: Instant, input: &Input<'_>) -> Result<(), Unwritable> {
        self.append(buffer, &RecordRef::Input { at, input })
    }

    pub(super) fn output(&mut self, buffer: &mut Vec<u8>, output: &Output) -> Result<(), Unwritable> {
        self.append(
            buffer,
            &match &*output.datagrams {
                [] => RecordRef::Output(output),
                datagrams => RecordRef::OutputAndDatagrams(output, datagrams),
            },
        )
    }

    /// Appends `payload` with its header. After an error, `buffer` is unchanged.
    pub(super) fn append(&mut self, buffer: &mut Vec<u8>, payload: &impl Serialize) -> Result<(), Unwritable> {
        self.frame(buffer, |buffer| postcard::to_extend(payload, buffer).map_err(|_| Unwritable))
    }

    /// Appends a header, and the payload that `encode` appends.
    fn frame(
        &mut self,
        buffer: &mut Vec<u8>,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), Unwritable>,
    ) -> Result<(), Unwritable> {
        let start = buffer.len();
        buffer.extend_from_slice(&[0; HEADER_LEN]);
        let encoded = encode(buffer);
        let payload = &buffer[start + HEADER_LEN..];
        let (Ok(()), Ok(len)) = (encoded, u32::try_from(payload.len())) else {
            buffer.truncate(start);
            return Err(Unwritable);
        };
        let sum = xxh3_64_with_seed(payload, self.records);
        buffer[start..start + 4].copy_from_slice(&len.to_le_bytes());
        buffer[start + 4..start + 8].copy_from_slice(&(!len).to_le_bytes());
        buffer[start + 8..start + HEADER_LEN].copy_from_slice(&sum.to_le_bytes());
        self.records += 1;
        Ok(())
    }
}

/// Reads the payloads of consecutive records.
pub(super) struct Frames<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) at: usize,
    pub(super) records: u64,
}

impl<'a> Frames<'a> {
    /// Returns the next payload, or `None` if no complete record is left. `step` only labels an error.
    pub(super) fn next(&mut self, step: u64) -> Result<Option<&'a [u8]>, ReadError> {
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        let damaged = |why| ReadError::Damaged { step, at_byte: self.at, why };
        let Some((header, rest)) = rest.split_first_chunk::<HEADER_LEN>() else { return Ok(None) };
        let [l0, l1, l2, l3, i0, i1, i2, i3, sum @ ..] = *header;
        let len = u32::from_le_bytes([l0, l1, l2, l3]);
        if len != !u32::from_le_bytes([i0, i1, i2, i3]) {
            // A power failure can leave a file longer than what was written, with zeros at its end.
            let is_blank = header.iter().chain(rest).all(|byte| *byte == 0);
            return if is_blank { Ok(None) } else { Err(damaged("the length is wrong")) };
        }

        let Some(payload) = usize::try_from(len).ok().and_then(|len| rest.get(..len)) else { return Ok(None) };
        if xxh3_64_with_seed(payload, self.records) != u64::from_le_bytes(sum) {
            return Err(damaged("the checksum is wrong"));
        }

        self.at += HEADER_LEN + payload.len();
        self.records += 1;
        Ok(Some(payload))
    }
}
