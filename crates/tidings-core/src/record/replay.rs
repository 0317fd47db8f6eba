//! Replays a recording and compares the outputs.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use super::error::ReadError;
use super::output::{Mark, Output};
use super::reader::End;
use super::recording::{Recorded, Recording, Step};
use crate::basics::time::Instant;
use crate::node::{Node, NodeIo};

/// The outputs of a recorded input in a replay.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ReplayedStep {
    /// The outputs, to compare with the recorded ones.
    pub output: Output,
    /// The complete packets, of which recordings contain only fingerprints: first the reply, then those of newly
    /// opened exchanges, then datagrams.
    pub packets: Vec<Bytes>,
}

impl Step<'_> {
    /// Applies this step's input to `node` and drains its outputs.
    pub fn feed(&self, node: &mut Node) -> ReplayedStep {
        let before = Mark::of(node);
        let (answer, reply) = self.input.apply(node, self.at);
        let output = before.output_since(node, answer);
        let packets = reply.into_iter().chain(before.transmits_since(node).map(|transmit| transmit.packet.clone()));
        let datagrams = before.datagrams_since(node).map(|datagram| datagram.payload.clone());
        let packets = packets.chain(datagrams).collect();
        drain(node);
        ReplayedStep { output, packets }
    }

    /// Compares the recorded outputs with those of a replay, and returns the difference if there is one. A step whose
    /// outputs were not recorded never differs.
    #[must_use]
    pub fn difference(&self, fed: &ReplayedStep) -> Option<Difference> {
        let recorded = self.output.as_ref()?;
        if matches!(recorded, Recorded::Known(output) if *output == fed.output) {
            return None;
        }
        Some(Difference {
            step: self.number,
            at: self.at,
            input: self.input.to_string(),
            recorded: recorded.to_string(),
            played: fed.output.to_string(),
        })
    }
}

pub(super) fn drain(node: &mut Node) {
    while node.poll_transmit().is_some() {}
    while node.poll_datagram().is_some() {}
    while node.poll_abort().is_some() {}
    while node.poll_event().is_some() {}
    while node.poll_response().is_some() {}
}

/// The first step whose outputs differ from the recorded ones. The `Display` form shows both, line by line: `-` marks
/// recorded lines, and `+` marks new ones.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Difference {
    /// The number of the step.
    pub step: u64,
    /// The time of the input.
    pub at: Instant,
    /// A description of the input.
    pub input: String,
    /// The recorded outputs, one per line.
    pub recorded: String,
    /// The outputs of the replay, one per line.
    pub played: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference { step, at, input, recorded, played } = self;
        write!(f, "step {step} at {at:?}, {input}: the outputs differ from the recorded ones")?;

        let recorded: Vec<&str> = recorded.lines().collect();
        let played: Vec<&str> = played.lines().collect();
        for line in recorded.iter().filter(|line| played.contains(line)) {
            write!(f, "\n    {line}")?;
        }
        for line in recorded.iter().filter(|line| !played.contains(line)) {
            write!(f, "\n  - {line}")?;
        }
        for line in played.iter().filter(|line| !recorded.contains(line)) {
            write!(f, "\n  + {line}")?;
        }
        Ok(())
    }
}

/// The result of a complete replay.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Replayed {
    /// The node at the end.
    pub node: Node,
    /// The number of inputs.
    pub steps: u64,
    /// The number of inputs whose outputs were not recorded. This is 1 if the recording ends within a step or the
    /// node panicked, and higher only if it panicked several times.
    pub unchecked: u64,
    /// Whether the recording ends with a complete record.
    pub end: End,
    /// The first step whose outputs differ. [`replay`] returns it as an error instead.
    pub difference: Option<Box<Difference>>,
}

/// Why a replay stopped.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum ReplayError {
    /// The recording cannot be read, or not completely. All outputs up to there were the same.
    Unreadable(ReadError),
    /// The outputs of a step differ from the recorded ones.
    Differs(Box<Difference>),
}

impl fmt::Display for ReplayError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReplayError::Unreadable(error) => error.fmt(f),
            ReplayError::Differs(difference) => difference.fmt(f),
        }
    }
}

impl core::error::Error for ReplayError {}

impl From<ReadError> for ReplayError {
    fn from(error: ReadError) -> ReplayError {
        ReplayError::Unreadable(error)
    }
}

/// Replays a recording and fails at the first output that differs.
///
/// # Errors
/// Returns an error if an output differs or the recording cannot be read. A truncated recording is replayed up to its
/// end, without an error.
pub fn replay(bytes: &[u8]) -> Result<Replayed, ReplayError> {
    let mut replayed = play_while(bytes, |difference| difference.is_none())?;
    match replayed.difference.take() {
        None => Ok(replayed),
        Some(difference) => Err(ReplayError::Differs(difference)),
    }
}

/// Replays a recording to its end, even if outputs differ. Use it to test a fix: the outputs should then differ, and
/// the test checks [`Replayed::node`].
///
/// After the first difference, the node no longer behaves like the recorded one, but the recorded peers still do. So
/// the node rejects packets on exchanges that it did not open this time.
///
/// # Errors
/// Returns an error if the recording cannot be read. A truncated recording is replayed up to its end, without an
/// error.
pub fn play(bytes: &[u8]) -> Result<Replayed, ReadError> {
    play_while(bytes, |_| true)
}

/// Replays steps for as long as `goes_on` accepts the first difference found so far.
fn play_while(bytes: &[u8], goes_on: impl Fn(&Option<Box<Difference>>) -> bool) -> Result<Replayed, ReadError> {
    let mut recording = Recording::new(bytes)?;
    let node = recording.start();
    let mut replayed = Replayed { node, steps: 0, unchecked: 0, end: End::Complete, difference: None };

    while goes_on(&replayed.difference)
        && let Some(step) = recording.next_step()?
    {
        let fed = step.feed(&mut replayed.node);
        if replayed.difference.is_none() {
            replayed.difference = step.difference(&fed).map(Box::new);
        }
        replayed.steps += 1;
        replayed.unchecked += u64::from(step.output.is_none());
    }

    replayed.end = recording.end();
    Ok(replayed)
}
