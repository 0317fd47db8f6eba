//! Reads a recording into this version's types, to replay it.

use alloc::string::String;
use core::fmt;

use super::encoding::{Series, Untyped, decode};
use super::error::ReadError;
use super::escaped::Escaped;
use super::file::FORMAT;
use super::input::Input;
use super::output::Output;
use super::reader::{EncodedStep, End, Reader};
use super::{replay, restore};
use crate::basics::time::Instant;
use crate::node::Node;

/// Reads a recording that this version can replay.
#[derive(Clone, Debug)]
pub struct Recording<'a> {
    node: Node,
    reader: Reader<'a>,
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
    pub output: Option<Recorded>,
}

/// The recorded outputs of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Recorded {
    /// They fit this version's types.
    Known(Output),
    /// They have a variant that this version lacks, or lack a field that it needs. This is their JSON.
    Foreign(String),
}

impl<'a> Recording<'a> {
    /// Reads the header and the checkpoint.
    ///
    /// # Errors
    /// Returns an error if there is no complete checkpoint that this version can read.
    /// [`Transcript`](super::transcript::Transcript) may then still read the inputs and outputs.
    pub fn new(bytes: &'a [u8]) -> Result<Recording<'a>, ReadError> {
        let reader = Reader::new(bytes)?;
        if reader.format != FORMAT {
            return Err(ReadError::UnsupportedFormat { format: reader.format });
        }
        let cbor = Series::default().decompress(reader.checkpoint).ok_or_else(|| "it is no LZ4 block".into());
        let node = cbor.and_then(|cbor| decode(&cbor)).map_err(|why| ReadError::IncompatibleCheckpoint { why })?;
        restore::check(&node).map_err(|what| ReadError::InvalidCheckpoint { what })?;
        Ok(Recording { node, reader })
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
    /// Returns an error if a record is damaged, or has an input that this version does not know. All earlier steps are
    /// valid, and no later one can be replayed.
    pub fn next_step(&mut self) -> Result<Option<Step<'a>>, ReadError> {
        let Some(step) = self.reader.next_step()? else { return Ok(None) };
        let (at, input) = decode(step.input).map_err(|why| ReadError::IncompatibleInput { step: step.number, why })?;
        Ok(Some(Step { number: step.number, at, input, output: Recorded::of(&step)? }))
    }

    /// How the recording ends, as far as it has been read.
    #[must_use]
    pub fn end(&self) -> End {
        self.reader.end
    }
}

impl Recorded {
    pub(super) fn of(step: &EncodedStep<'_>) -> Result<Option<Recorded>, ReadError> {
        let Some(cbor) = &step.outputs else { return Ok(None) };
        let foreign = || decode::<Untyped>(cbor).ok()?.to_json().map(Recorded::Foreign);
        decode(cbor).ok().map(Recorded::Known).or_else(foreign).map(Some).ok_or_else(|| step.damaged())
    }
}

impl fmt::Display for Recorded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Recorded::Known(output) => output.fmt(f),
            Recorded::Foreign(json) => Escaped(json).fmt(f),
        }
    }
}
