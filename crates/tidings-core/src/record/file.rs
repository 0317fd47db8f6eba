//! The format of recordings: records, and how they are framed.
//!
//! A recording starts with the eight bytes `TIDINGS\n` and the number of the format, [`FORMAT`], as a little-endian
//! `u32`. Records follow. Each has the payload's length as a little-endian `u32`, the same number with all bits
//! inverted, a checksum as a little-endian `u64`, and the payload. The checksum is the XXH3-64 of the payload, seeded
//! with the record's number, from 0.
//!
//! | record | payload |
//! |---|---|
//! | the summary | compressed JSON |
//! | the checkpoint: all fields of the node, so that none can be forgotten | compressed CBOR |
//! | any number of inputs | the byte 0, and the time and the input as CBOR |
//! | after each input, its outputs | the byte 1, and compressed CBOR; all outputs are one [`Series`] |
//!
//! Inputs are recorded before the node handles them, so if the node panics, the cause is the last record in the file.

use alloc::vec::Vec;

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::encoding::{Series, Unwritable, encode};
use super::error::ReadError;
use super::summary::Summary;
use crate::basics::time::Instant;

/// The version of the format. It covers the framing and the encoding. Fields and variants come and go without changing it.
pub const FORMAT: u32 = 14;

pub(super) const MAGIC: [u8; 8] = *b"TIDINGS\n";
/// The length of the magic and the format number.
pub(super) const PREAMBLE_LEN: usize = 12;
/// The length of a record's header: length, inverted length and checksum.
const HEADER_LEN: usize = 16;

/// The first byte of an input's payload, in all formats.
pub(super) const INPUT: u8 = 0;
/// The first byte of the outputs' payload.
pub(super) const OUTPUTS: u8 = 1;

/// Encodes the start of a recording.
pub(super) fn encode_start(summary: &Summary, node: &impl Serialize) -> Result<Vec<u8>, Unwritable> {
    let mut bytes = [&MAGIC[..], &FORMAT.to_le_bytes()].concat();
    let mut writer = Writer { records: 0, outputs: Series::default() };
    for part in [serde_json::to_vec(summary).map_err(|_| Unwritable)?, encode(node)?] {
        writer.append(&mut bytes, &[&Series::default().compress(&part)?])?;
    }
    Ok(bytes)
}

/// Appends records, and numbers them. After an error, the buffer is unchanged, and the recording cannot go on.
#[derive(Clone, Debug)]
pub(super) struct Writer {
    records: u64,
    outputs: Series,
}

impl Writer {
    pub(super) fn after_checkpoint() -> Writer {
        Writer { records: 2, outputs: Series::default() }
    }

    pub(super) fn input(
        &mut self,
        buffer: &mut Vec<u8>,
        at: Instant,
        input: &impl Serialize,
    ) -> Result<(), Unwritable> {
        self.append(buffer, &[&[INPUT], &encode(&(at, input))?])
    }

    pub(super) fn output(&mut self, buffer: &mut Vec<u8>, output: &impl Serialize) -> Result<(), Unwritable> {
        let block = self.outputs.compress(&encode(output)?)?;
        self.append(buffer, &[&[OUTPUTS], &block])
    }

    /// Appends a header, and the payload that consists of `parts`.
    fn append(&mut self, buffer: &mut Vec<u8>, parts: &[&[u8]]) -> Result<(), Unwritable> {
        let len = u32::try_from(parts.iter().map(|part| part.len()).sum::<usize>()).map_err(|_| Unwritable)?;
        let start = buffer.len();
        for part in [&len.to_le_bytes()[..], &(!len).to_le_bytes(), &[0; 8]].iter().chain(parts) {
            buffer.extend_from_slice(part);
        }
        let sum = xxh3_64_with_seed(&buffer[start + HEADER_LEN..], self.records);
        buffer[start + 8..start + HEADER_LEN].copy_from_slice(&sum.to_le_bytes());
        self.records += 1;
        Ok(())
    }
}

/// Reads the payloads of consecutive records.
#[derive(Clone, Copy, Debug)]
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
