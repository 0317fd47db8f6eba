//! Failure detection. The tidings dialect uses `account`, which nodes tell each other, `cases`, `links`, `suspects`,
//! `unverified`, `reach` and `stalls`; aiocluster's uses `window`, `health` and `coverage`. Both use `clock` and
//! `input_gaps`, which track this process's own pauses.

mod account;
mod cases;
mod clock;
mod congestion;
mod coverage;
pub(crate) mod evidence;
mod health;
mod input_gaps;
mod links;
mod reach;
mod stalls;
mod suspects;
mod unverified;
mod window;

pub(crate) use account::{Account, Accusation, Accuser};
pub(crate) use cases::{BATCH, Cases};
pub(crate) use clock::ActiveClock;
pub(crate) use coverage::DigestCoverage;
pub(crate) use health::LocalHealth;
pub(crate) use input_gaps::InputGaps;
pub(crate) use reach::ReachSample;
pub(crate) use stalls::Stalls;
pub(crate) use suspects::{MemberStatus, Suspects, time_to_refute};
pub(crate) use unverified::Unverified;
pub use window::{Detector, HeartbeatWindow};

#[cfg(test)]
mod tests;
