//! The retry loop behind every wait of the soak test.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::linux::interrupt;

/// A deadline that only a stuck run reaches: normal waits take seconds.
pub(super) const PATIENCE: Duration = Duration::from_secs(600);
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(200);

/// The outcome of one attempt.
#[derive(Debug, PartialEq)]
pub(super) enum Attempt<T = ()> {
    Done(T),
    /// Not done yet, with a description of what is still wrong.
    NotYet(String),
}

impl Attempt {
    pub(super) fn done_if(is_done: bool, otherwise: impl FnOnce() -> String) -> Attempt {
        if is_done { Attempt::Done(()) } else { Attempt::NotYet(otherwise()) }
    }
}

/// Repeats `attempt` until it is done or fails.
pub(super) fn until<T>(mut attempt: impl FnMut() -> Result<Attempt<T>>) -> Result<T> {
    let start = Instant::now();
    loop {
        match attempt()? {
            Attempt::Done(value) => return Ok(value),
            Attempt::NotYet(wrong) => ensure!(start.elapsed() < PATIENCE, "after {PATIENCE:?}, {wrong}"),
        }
        interrupt::sleep(BETWEEN_ATTEMPTS)?;
    }
}
