//! The processor time that a real agent takes for each kind of work, in the kernel and in its own code.
//!
//! This crate's README.md says how the figures were measured.

use std::time::Duration;

const fn micros(micros: u64) -> Duration {
    Duration::from_micros(micros)
}

/// The cost of waking a process with cold caches, paid once for all inputs that it handles in one turn.
pub(crate) const WAKE: Duration = micros(60);
/// The cost of handling a timer or a user's write.
pub(crate) const CALL: Duration = micros(70);
pub(crate) const SEND_DATAGRAM: Duration = micros(55);
pub(crate) const RECEIVE_DATAGRAM: Duration = micros(45);
/// The cost of opening a connection, including closing it later.
pub(crate) const DIAL: Duration = micros(180);
/// The cost of accepting a connection, including closing it later.
pub(crate) const ACCEPT: Duration = micros(190);
/// The fixed cost of writing a packet to a connection, or of reading one.
pub(crate) const PACKET: Duration = micros(35);
/// The cost of building or applying one byte of a packet.
const BYTE: Duration = Duration::from_nanos(100);

/// Returns the cost of building or applying `len` bytes of a packet or datagram.
pub(crate) fn bytes(len: usize) -> Duration {
    BYTE.saturating_mul(u32::try_from(len).unwrap_or(u32::MAX))
}

/// One step of a handshake: its processor time, and the number of bytes that it sends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) time: Duration,
    pub(crate) bytes: usize,
}

/// The steps of a handshake, in their order.
#[derive(Debug)]
pub(crate) struct Handshake {
    /// The dialler sends the first message.
    pub(crate) hello: Step,
    /// The acceptor replies.
    pub(crate) welcome: Step,
    /// The dialler verifies the reply. The bytes of this step are sent with the first packet.
    pub(crate) finish: Step,
    /// The acceptor verifies the dialler before reading the first packet. The bytes of this step are sent with the
    /// response.
    pub(crate) confirm: Step,
}

const fn step(time_us: u64, bytes: usize) -> Step {
    Step { time: micros(time_us), bytes }
}

pub(crate) const KEY: Handshake =
    Handshake { hello: step(100, 52), welcome: step(230, 49), finish: step(150, 0), confirm: step(0, 0) };
pub(crate) const FULL_TLS: Handshake =
    Handshake { hello: step(140, 250), welcome: step(410, 830), finish: step(605, 590), confirm: step(345, 100) };
pub(crate) const RESUMED_TLS: Handshake =
    Handshake { hello: step(160, 380), welcome: step(350, 240), finish: step(280, 64), confirm: step(100, 100) };
