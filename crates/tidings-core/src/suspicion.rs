//! What the failure detectors rest on. The tidings dialect's uses `account`, which nodes tell each other; aiocluster's uses
//! `phi` and `coverage`. Both use `clock` and `input_gaps`, which track this process's own pauses.

mod account;
mod clock;
mod coverage;
pub(crate) mod evidence;
mod input_gaps;
mod phi;

pub(crate) use account::{Account, Accusation, Accuser};
pub(crate) use clock::ActiveClock;
pub(crate) use coverage::DigestCoverage;
pub(crate) use input_gaps::InputGaps;
pub use phi::{Detector, HeartbeatWindow};
