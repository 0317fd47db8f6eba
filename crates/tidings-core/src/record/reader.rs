//! Splits a recording of any format into its start and its steps, without decoding them.

use alloc::borrow::Cow;

use super::encoding::Series;
use super::error::ReadError;
use super::file::{FORMAT, Frames, INPUT, MAGIC, OUTPUTS, PREAMBLE_LEN};
use super::frozen;

/// How a recording ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// With a complete record.
    Complete,
    /// In the middle of a record, because the process or the machine stopped while writing.
    Truncated {
        /// Where the incomplete record starts.
        at_byte: usize,
    },
}

#[derive(Clone, Debug)]
pub(super) struct Reader<'a> {
    pub(super) format: u32,
    pub(super) summary: Option<&'a [u8]>,
    pub(super) checkpoint: &'a [u8],
    /// How the recording ends, as far as it has been read.
    pub(super) end: End,
    frames: Frames<'a>,
    steps: u64,
    outputs: Series,
}

/// The records of one step. In the current format they are CBOR, and in earlier ones postcard.
pub(super) struct EncodedStep<'a> {
    pub(super) number: u64,
    pub(super) input: &'a [u8],
    pub(super) outputs: Option<Cow<'a, [u8]>>,
    at_byte: usize,
}

impl<'a> Reader<'a> {
    /// # Errors
    /// Returns an error if the recording has an unknown format, or no complete checkpoint.
    pub(super) fn new(bytes: &'a [u8]) -> Result<Reader<'a>, ReadError> {
        let (preamble, _) = bytes.split_first_chunk::<PREAMBLE_LEN>().ok_or(ReadError::NotARecording)?;
        let [magic @ .., a, b, c, d] = preamble;
        if *magic != MAGIC {
            return Err(ReadError::NotARecording);
        }
        let format = u32::from_le_bytes([*a, *b, *c, *d]);
        if format != FORMAT && frozen::replayed_by(format).is_none() {
            return Err(ReadError::UnsupportedFormat { format });
        }
        let mut frames = Frames { bytes, at: PREAMBLE_LEN, records: 0 };
        let mut next = || frames.next(0)?.ok_or(ReadError::NoCheckpoint);
        let summary = if format >= frozen::FIRST_WITH_SUMMARY { Some(next()?) } else { None };
        let checkpoint = next()?;
        Ok(Reader { format, summary, checkpoint, end: End::Complete, frames, steps: 0, outputs: Series::default() })
    }

    /// Reads the next step, or returns `None` at the end of the recording.
    pub(super) fn next_step(&mut self) -> Result<Option<EncodedStep<'a>>, ReadError> {
        let (number, at_byte) = (self.steps + 1, self.frames.at);
        let mut frames = self.frames;
        let Some(input) = self.next_record(&mut frames)? else { return Ok(None) };
        let [INPUT, tagged @ ..] = input else {
            return Err(ReadError::Damaged { step: number, at_byte, why: "outputs without an input" });
        };

        // Another input follows at once if the node has panicked on this one.
        let mut ahead = frames;
        let outputs = self.next_record(&mut ahead)?.filter(|record| record.first() != Some(&INPUT));
        let mut step = EncodedStep { number, input, outputs: outputs.map(Cow::Borrowed), at_byte };
        if self.format == FORMAT {
            let decompress = |record: &[u8]| self.outputs.decompress(record.strip_prefix(&[OUTPUTS])?).map(Cow::Owned);
            step.outputs = outputs.map(decompress).map(|cbor| cbor.ok_or_else(|| step.damaged())).transpose()?;
            step.input = tagged;
        }

        self.frames = if outputs.is_some() { ahead } else { frames };
        self.steps = number;
        Ok(Some(step))
    }

    /// Reads the next record. At the end, returns `None`, and marks the recording as truncated if bytes are left over.
    fn next_record(&mut self, frames: &mut Frames<'a>) -> Result<Option<&'a [u8]>, ReadError> {
        let record = frames.next(self.steps + 1)?;
        if record.is_none() && frames.at < frames.bytes.len() {
            self.end = End::Truncated { at_byte: frames.at };
        }
        Ok(record)
    }
}

impl EncodedStep<'_> {
    /// The error for a step that no version can have written.
    pub(super) fn damaged(&self) -> ReadError {
        ReadError::Damaged { step: self.number, at_byte: self.at_byte, why: "the checksum is right, the record is not" }
    }
}
