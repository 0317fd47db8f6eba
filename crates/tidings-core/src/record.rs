//! Reads and replays the recording of a node, which the drivers' `Builder::record` or the simulator has written.
//!
//! A node is a function of its state and its inputs. So a recording consists of a checkpoint, which is the node's
//! complete state, and every input after it. It also contains the outputs. A replay compares them, and so shows where
//! another build or another machine behaves differently.
//!
//! - [`replay`](replay()) replays a recording and fails at the first output that differs. [`play`] continues to the end.
//!   Fields are recorded by name, so both also work in a build with a bug fix or new counters. They return an error if
//!   the node's state has changed too much, or if the recording has format 13 or an earlier one.
//! - [`summary`](summary()) returns the settings, members and key-values that a recording begins with. It also reads the
//!   recordings of earlier versions, from format 12 on.
//!
//! They accept any bytes without panicking. Beyond a few megabytes, reading allocates memory only in proportion to them.
//!
//! Outgoing packets are recorded as length and hash, because a replay produces them again. Incoming packets and
//! events are recorded completely. So **a recording contains every key-value that the node sees, unencrypted**, the
//! names and addresses of nodes, and the names in their certificates. It never contains private keys, which the node
//! does not have. Counters are not part of a checkpoint: in a replay, they count from the start of the recording.

mod encoding;
mod error;
mod escaped;
mod file;
mod frozen;
mod input;
mod output;
mod reader;
mod recorder;
mod recording;
mod replay;
mod restore;
mod summarise;
mod summary;
mod transcript;

pub use error::ReadError;
pub use reader::End;
pub use replay::{Difference, ReplayError, Replayed, play, replay};
pub use summary::{MemberState, RecordedMember, RecordedValue, Summary};
pub use transcript::summary;

/// What the drivers and the simulator need to write recordings, and to go through them step by step.
pub(crate) mod internal {
    pub use crate::record::escaped::Escaped;
    pub use crate::record::file::FORMAT;
    pub use crate::record::input::Input;
    pub use crate::record::output::{Answer, Fingerprint, Output, Sent, SentDatagram};
    pub use crate::record::recorder::{Checkpoint, Chunk, Recorder};
    pub use crate::record::recording::{Recorded, Recording, Step};
    pub use crate::record::replay::ReplayedStep;
    pub use crate::record::transcript::{StepText, Transcript};
}

#[cfg(test)]
mod tests;
