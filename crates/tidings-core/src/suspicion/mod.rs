//! Failure detection. The tidings dialect uses `account`, which nodes tell each other, `cases` and `stalls`;
//! aiocluster's uses `window`, `health` and `coverage`. Both use `clock` and `attention`, which track this process's
//! own pauses.

mod account;
mod attention;
mod cases;
mod clock;
mod coverage;
mod health;
mod stalls;
mod window;

pub(crate) use account::{Account, Accusation, Accuser};
pub(crate) use attention::Attention;
pub(crate) use cases::{BATCH, Cases, time_to_refute};
pub(crate) use clock::ActiveClock;
pub(crate) use coverage::DigestCoverage;
pub(crate) use health::LocalHealth;
pub(crate) use stalls::Stalls;
pub use window::{Detector, HeartbeatWindow};
