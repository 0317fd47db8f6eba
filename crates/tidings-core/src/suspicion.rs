//! What the failure detectors rest on. The tidings dialect's uses `liveness_report`, which nodes tell each other;
//! aiocluster's uses `phi` and `coverage`. Both use `clock` and `input_gaps`, which track this process's own pauses.

mod clock;
mod coverage;
pub(crate) mod evidence;
mod input_gaps;
mod liveness_report;
mod phi;

pub(crate) use clock::ActiveClock;
pub(crate) use coverage::DigestCoverage;
pub(crate) use input_gaps::InputGaps;
pub(crate) use liveness_report::{Accusation, Accuser, LivenessReport};
pub use phi::{HeartbeatWindow, PhiDetector};
