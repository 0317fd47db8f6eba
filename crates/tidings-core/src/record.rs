//! Reads and replays the recording of a node, which the drivers' `Builder::record` or the simulator has written.
//!
//! A node is a function of its state and its inputs. So a recording consists of a checkpoint, which is the node's
//! complete state, and every input after it. It also contains the outputs. A replay compares them, and so shows where
//! another build or another machine behaves differently.
//!
//! - [`replay`](replay()) replays a recording and fails at the first output that differs. [`play`] continues to the end.
//!   Both need a version of this crate that writes the recording's format. The format changes whenever the node's state
//!   changes its shape.
//! - [`summary`](summary()) returns the settings, members and key-values that a recording begins with. It also reads the
//!   recordings of earlier versions, from format 12 on.
//!
//! They accept any bytes without panicking, and reading allocates memory only in proportion to them.
//!
//! Outgoing packets are recorded as length and hash, because a replay produces them again. Incoming packets and
//! events are recorded completely. So **a recording contains every key-value that the node sees, unencrypted**, the
//! names and addresses of nodes, and the names in their certificates. It never contains private keys, which the node
//! does not have. Counters are not part of a checkpoint: in a replay, they count from the start of the recording.

mod error;
mod escaped;
mod file;
mod format_12;
mod input;
mod output;
mod recorder;
mod recording;
mod replay;
mod restore;
mod summarise;
mod summary;

pub use error::ReadError;
pub use recording::{End, summary};
pub use replay::{Difference, ReplayError, Replayed, play, replay};
pub use summary::{MemberState, RecordedMember, RecordedValue, Summary};

/// What the drivers and the simulator need to write recordings, and to go through them step by step.
pub(crate) mod internal {
    pub use crate::record::escaped::Escaped;
    pub use crate::record::file::FORMAT;
    pub use crate::record::input::Input;
    pub use crate::record::output::{Answer, Fingerprint, Output, Sent, SentDatagram};
    pub use crate::record::recorder::{Checkpoint, Chunk, Recorder};
    pub use crate::record::recording::{Recording, Step, Steps};
    pub use crate::record::replay::ReplayedStep;
}

#[cfg(test)]
mod released;
#[cfg(test)]
mod tests;
