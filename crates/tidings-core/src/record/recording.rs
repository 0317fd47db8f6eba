//! Reading a recording: its summary, its steps, and the state that they begin with.

use super::error::{ReadError, first_written_by};
use super::file::{FIRST_WITH_SUMMARY, FORMAT, Frames, MAGIC, PREAMBLE_LEN, Record};
use super::input::Input;
use super::output::Output;
use super::summary::Summary;
use super::{format_12, replay, restore};
use crate::basics::time::Instant;
use crate::node::Node;

/// Returns the settings, members and key-values that a recording begins with, even if only an earlier version can replay
/// it.
///
/// # Errors
/// Returns an error if the recording's start is missing or damaged, or its format is below 12 or newer than this version.
pub fn summary(bytes: &[u8]) -> Result<Summary, ReadError> {
    let Steps { format, summary, checkpoint, .. } = Steps::new(bytes)?;
    match summary {
        Some(json) => serde_json::from_slice(json).map_err(|_| ReadError::InvalidSummary),
        None if format == 12 => format_12::summary(checkpoint).ok_or(ReadError::InvalidSummary),
        None => Err(ReadError::NoSummary { format }),
    }
}

/// Reads a recording that this version can replay.
#[derive(Clone, Debug)]
pub struct Recording<'a> {
    node: Node,
    steps: Steps<'a>,
}

/// Reads the inputs and outputs of a recording without the state that it begins with. So it also reads recordings that
/// only another version can replay, because a node's state has changed its shape since.
#[derive(Clone, Debug)]
pub struct Steps<'a> {
    format: u32,
    summary: Option<&'a [u8]>,
    checkpoint: &'a [u8],
    bytes: &'a [u8],
    at: usize,
    records: u64,
    steps: u64,
    /// An input that was read ahead, because the input before it had no outputs.
    pending: Option<(Instant, Input<'a>)>,
    end: End,
}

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

/// An input and the outputs that followed.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Step<'a> {
    /// Steps are numbered from 1.
    pub number: u64,
    /// The time of the input.
    pub at: Instant,
    /// The input.
    pub input: Input<'a>,
    /// The outputs. `None` if they were not recorded, because the node panicked or the recording ends here.
    pub output: Option<Output>,
}

impl<'a> Recording<'a> {
    /// Reads the header and the checkpoint.
    ///
    /// # Errors
    /// Returns an error if there is no complete checkpoint that this version can read. [`Steps`] may then still read
    /// the inputs and outputs.
    pub fn new(bytes: &'a [u8]) -> Result<Recording<'a>, ReadError> {
        let steps = Steps::new(bytes)?;
        if steps.format != FORMAT {
            return Err(ReadError::UnsupportedFormat { format: steps.format });
        }
        let node = postcard::from_bytes_exact(steps.checkpoint).map_err(|_| ReadError::IncompatibleCheckpoint)?;
        restore::check(&node).map_err(|what| ReadError::InvalidCheckpoint { what })?;
        Ok(Recording { node, steps })
    }

    /// The node's state at the start of the recording, with all outputs drained. Apply the steps to it with
    /// [`Step::feed`].
    #[must_use]
    pub fn start(&self) -> Node {
        let mut node = self.node.clone();
        replay::drain(&mut node);
        node
    }

    /// Reads the next step. Returns `None` at the end of the recording; see [`end`](Recording::end).
    ///
    /// # Errors
    /// Returns an error if a record is damaged. All earlier steps are valid, and nothing after it can be read.
    pub fn next_step(&mut self) -> Result<Option<Step<'a>>, ReadError> {
        self.steps.next_step()
    }

    /// How the recording ends, as far as it has been read.
    #[must_use]
    pub fn end(&self) -> End {
        self.steps.end()
    }
}

impl<'a> Steps<'a> {
    /// Reads the header, and skips the summary and the checkpoint.
    ///
    /// # Errors
    /// Returns an error if the recording has a format that no released version has written, or no complete checkpoint.
    pub fn new(bytes: &'a [u8]) -> Result<Steps<'a>, ReadError> {
        let (preamble, _) = bytes.split_first_chunk::<PREAMBLE_LEN>().ok_or(ReadError::NotARecording)?;
        let [magic @ .., a, b, c, d] = preamble;
        if *magic != MAGIC {
            return Err(ReadError::NotARecording);
        }
        let format = u32::from_le_bytes([*a, *b, *c, *d]);
        if format != FORMAT && first_written_by(format).is_none() {
            return Err(ReadError::UnsupportedFormat { format });
        }
        let mut frames = Frames { bytes, at: PREAMBLE_LEN, records: 0 };
        let mut next = || frames.next(0)?.ok_or(ReadError::NoCheckpoint);
        let summary = if format >= FIRST_WITH_SUMMARY { Some(next()?) } else { None };
        let checkpoint = next()?;
        let Frames { at, records, .. } = frames;
        Ok(Steps { format, summary, checkpoint, bytes, at, records, steps: 0, pending: None, end: End::Complete })
    }

    /// The commit of tidings that first wrote recordings of this format, and so replays this one. `None` if no released
    /// version has this format yet.
    #[must_use]
    pub fn first_written_by(&self) -> Option<&'static str> {
        first_written_by(self.format)
    }

    /// See [`Recording::next_step`].
    ///
    /// # Errors
    /// The same as for [`Recording::next_step`].
    pub fn next_step(&mut self) -> Result<Option<Step<'a>>, ReadError> {
        let next = match self.pending.take() {
            Some(pending) => Some(pending),
            None => match self.next_record()? {
                None => None,
                Some(Record::Input { at, input }) => Some((at, input)),
                Some(Record::Output(_) | Record::OutputAndDatagrams(..)) => {
                    return Err(self.damaged("outputs without an input"));
                }
            },
        };
        let Some((at, input)) = next else { return Ok(None) };

        let output = match self.next_record()? {
            None => None,
            Some(Record::Input { at, input }) => {
                self.pending = Some((at, input));
                None
            }
            Some(Record::Output(output)) => Some(output),
            Some(Record::OutputAndDatagrams(output, datagrams)) => Some(Output { datagrams, ..output }),
        };

        self.steps += 1;
        Ok(Some(Step { number: self.steps, at, input, output }))
    }

    /// How the recording ends, as far as it has been read.
    #[must_use]
    pub fn end(&self) -> End {
        self.end
    }

    /// Reads the next record. At the end, returns `None`, and marks the recording as truncated if bytes are left over.
    fn next_record(&mut self) -> Result<Option<Record<'a>>, ReadError> {
        let mut frames = Frames { bytes: self.bytes, at: self.at, records: self.records };
        let Some(payload) = frames.next(self.steps + 1)? else {
            if self.at < self.bytes.len() {
                self.end = End::Truncated { at_byte: self.at };
            }
            return Ok(None);
        };
        let record = postcard::from_bytes_exact(payload)
            .map_err(|_| self.damaged("the checksum is right, the record is not"))?;
        self.at = frames.at;
        self.records = frames.records;
        Ok(Some(record))
    }

    fn damaged(&self, why: &'static str) -> ReadError {
        ReadError::Damaged { step: self.steps + 1, at_byte: self.at, why }
    }
}
