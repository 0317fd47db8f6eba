//! Shows what a recording holds, whichever version made it.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::encoding::{Series, Untyped, decode};
use super::error::ReadError;
use super::escaped::Escaped;
use super::file::FORMAT;
use super::frozen;
use super::input::Input;
use super::reader::{EncodedStep, End, Reader};
use super::recording::Recorded;
use super::summary::Summary;
use crate::basics::time::Instant;

/// Returns the settings, members and key-values that a recording begins with, even if only another version can replay
/// it.
///
/// # Errors
/// Returns an error if the recording's start is missing or damaged, or its format is below 12 or newer than this version.
pub fn summary(bytes: &[u8]) -> Result<Summary, ReadError> {
    let Reader { format, summary, checkpoint, .. } = Reader::new(bytes)?;
    let from_json = |json: &[u8]| serde_json::from_slice(json).ok();
    match summary {
        Some(block) if format == FORMAT => Series::default().decompress(block).as_deref().and_then(from_json),
        Some(json) => from_json(json),
        None if format == 12 => frozen::summary_of_format_12(checkpoint),
        None => return Err(ReadError::NoSummary { format }),
    }
    .ok_or(ReadError::InvalidSummary)
}

/// Reads the inputs and outputs of a recording as text. It needs no checkpoint, and so also reads recordings that only
/// another version can replay.
#[derive(Clone, Debug)]
pub struct Transcript<'a>(Reader<'a>);

/// An input and the outputs that followed, as text that is safe to print.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepText<'a> {
    /// Steps are numbered from 1.
    pub number: u64,
    /// The time of the input.
    pub at: Instant,
    /// The input, on one line.
    pub input: String,
    /// The packet, if the input is one that came on a connection.
    pub packet: Option<&'a [u8]>,
    /// The outputs, one on each line. `None` if they were not recorded.
    pub outputs: Option<String>,
}

impl<'a> Transcript<'a> {
    /// Reads the header, and skips the summary and the checkpoint.
    ///
    /// # Errors
    /// Returns an error if the recording has an unknown format, or no complete checkpoint.
    pub fn new(bytes: &'a [u8]) -> Result<Transcript<'a>, ReadError> {
        Reader::new(bytes).map(Transcript)
    }

    /// The commit of tidings that replays the recording, if it has one of the formats 2 to 13.
    #[must_use]
    pub fn replayed_by(&self) -> Option<&'static str> {
        frozen::replayed_by(self.0.format)
    }

    /// Reads the next step. Returns `None` at the end of the recording; see [`end`](Transcript::end).
    ///
    /// # Errors
    /// Returns an error if a record is damaged. All earlier steps are valid.
    pub fn next_step(&mut self) -> Result<Option<StepText<'a>>, ReadError> {
        let Some(step) = self.0.next_step()? else { return Ok(None) };
        let text = if self.0.format == FORMAT { describe(&step) } else { describe_frozen(&step) };
        text.map(Some).ok_or_else(|| step.damaged())
    }

    /// How the recording ends, as far as it has been read.
    #[must_use]
    pub fn end(&self) -> End {
        self.0.end
    }
}

fn describe<'a>(step: &EncodedStep<'a>) -> Option<StepText<'a>> {
    let (at, input, packet) = if let Ok((at, input)) = decode::<(Instant, Input<'a>)>(step.input) {
        (at, input.to_string(), input.packet())
    } else {
        let (at, input): (Instant, Untyped) = decode(step.input).ok()?;
        (at, Escaped(input.to_json()?).to_string(), None)
    };
    let outputs = Recorded::of(step).ok()?.map(|outputs| outputs.to_string());
    Some(StepText { number: step.number, at, input, packet, outputs })
}

fn describe_frozen<'a>(step: &EncodedStep<'a>) -> Option<StepText<'a>> {
    let escape = |line: &String| Escaped(line).to_string();
    let (nanos, input, packet) = frozen::describe_input(step.input)?;
    let outputs = match &step.outputs {
        Some(outputs) => Some(frozen::describe_outputs(outputs)?.iter().map(escape).collect::<Vec<_>>().join("\n")),
        None => None,
    };
    Some(StepText { number: step.number, at: Instant::from_nanos(nanos), input: escape(&input), packet, outputs })
}
