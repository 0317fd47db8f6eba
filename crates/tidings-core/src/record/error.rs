//! Why a recording cannot be read.

use alloc::string::String;
use core::fmt;

use super::escaped::Escaped;
use super::file::FORMAT;
use super::frozen;

/// Why a recording cannot be read, or not completely.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadError {
    /// The data does not start like a recording.
    NotARecording,
    /// The recording has another format than this version writes, so another version has to replay it. If the format is
    /// older, the message names the commit.
    UnsupportedFormat {
        /// The format of the recording.
        format: u32,
    },
    /// The recording ends before its checkpoint does, so there is no state to start from.
    NoCheckpoint,
    /// The checkpoint differs too much from this version's node, so the version that made the recording has to replay it.
    IncompatibleCheckpoint {
        /// What does not fit, such as a missing field.
        why: String,
    },
    /// A step has an input that this version's node does not take. All earlier steps could be read.
    IncompatibleInput {
        /// The step.
        step: u64,
        /// What does not fit, such as an unknown variant.
        why: String,
    },
    /// The checkpoint describes a state that no node can have.
    InvalidCheckpoint {
        /// The condition that is violated.
        what: &'static str,
    },
    /// The recording's format is below 12, so only its steps can be read.
    NoSummary {
        /// The format of the recording.
        format: u32,
    },
    /// The settings and members at the start of the recording do not have the form that its format prescribes.
    InvalidSummary,
    /// A record is damaged. All earlier steps could be read.
    Damaged {
        /// The step of the record, or 0 for the summary and the checkpoint.
        step: u64,
        /// Where the record starts.
        at_byte: usize,
        /// What is wrong.
        why: &'static str,
    },
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadError::NotARecording => f.write_str("this is not a recording of a node"),
            ReadError::UnsupportedFormat { format } => {
                write!(f, "the recording has format {format}, and this version replays format {FORMAT}; ")?;
                ReplayedBy(*format).fmt(f)
            }
            ReadError::NoCheckpoint => f.write_str(
                "the recording ends before its checkpoint does, so it cannot be replayed; there may be an older \
                 recording next to it",
            ),
            ReadError::IncompatibleCheckpoint { why } => {
                write!(f, "the recording starts with a state that this version cannot take over ({}); ", Escaped(why))?;
                ReplayedBy(FORMAT).fmt(f)
            }
            ReadError::IncompatibleInput { step, why } => {
                write!(f, "step {step} has an input that this version does not take ({}); ", Escaped(why))?;
                ReplayedBy(FORMAT).fmt(f)
            }
            ReadError::InvalidCheckpoint { what } => {
                write!(f, "the recording starts with a state that no node of this version can have, as {what}; ")?;
                ReplayedBy(FORMAT).fmt(f)
            }
            ReadError::NoSummary { format } => {
                write!(f, "the recording has format {format}; members and key-values can be shown from format 12 on")
            }
            ReadError::InvalidSummary => f.write_str(
                "the settings and members that the recording begins with cannot be read; replay it with the version of \
                 tidings-core that made it",
            ),
            ReadError::Damaged { step: 0, at_byte, why } => {
                write!(f, "step 0: the record at byte {at_byte} is damaged ({why}); no step can be replayed without it")
            }
            ReadError::Damaged { step, at_byte, why } => {
                write!(
                    f,
                    "step {step}: the record at byte {at_byte} is damaged ({why}); the steps before it can be replayed"
                )
            }
        }
    }
}

impl core::error::Error for ReadError {}

/// Displays which version can replay a recording of this format.
struct ReplayedBy(u32);

impl fmt::Display for ReplayedBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match frozen::replayed_by(self.0) {
            Some(commit) => {
                write!(
                    f,
                    "commit {commit} of tidings replays it, and `tidings-sim replay --verbose` shows what it holds"
                )
            }
            None => f.write_str("replay it with the version of tidings-core that made it"),
        }
    }
}
