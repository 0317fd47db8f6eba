//! Polls for a condition, with a deadline.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use crate::interrupt;

/// How long and how often to poll for a condition.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    /// The time after which an unsuccessful attempt is the last. There is always at least one attempt.
    pub timeout: Duration,
    /// The pause between two attempts.
    pub interval: Duration,
}

/// The outcome of one attempt.
#[derive(Debug, PartialEq)]
pub enum Attempt<T = ()> {
    /// The wait is over, with this value.
    Done(T),
    /// Not done yet, with a description of what is still wrong.
    NotYet(String),
}

impl Attempt {
    /// Returns `Done` if `is_done`, or else `NotYet` with the text of `otherwise`.
    pub fn done_if(is_done: bool, otherwise: impl FnOnce() -> String) -> Attempt {
        if is_done { Attempt::Done(()) } else { Attempt::NotYet(otherwise()) }
    }
}

impl Wait {
    /// Repeats `attempt` until it is done. Fails if an attempt fails, the timeout passes, or the run is interrupted.
    pub fn poll<T>(self, mut attempt: impl FnMut() -> Result<Attempt<T>>) -> Result<T> {
        let start = Instant::now();
        loop {
            match attempt()? {
                Attempt::Done(value) => return Ok(value),
                Attempt::NotYet(wrong) => {
                    ensure!(start.elapsed() < self.timeout, "after {:.1?}, {wrong}", self.timeout)
                }
            }
            interrupt::sleep(self.interval)?;
        }
    }

    /// Like [`Wait::poll`], until `holds` returns true. `what` names the condition in the error.
    pub fn until(self, what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
        self.poll(|| Ok(Attempt::done_if(holds()?, || format!("still waiting for: {what}"))))
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    const LONG: Wait = Wait { timeout: Duration::from_secs(60), interval: Duration::from_millis(1) };

    #[test]
    fn poll_repeats_until_done() {
        let mut attempts = [Attempt::NotYet(String::new()), Attempt::Done(7)].into_iter();
        assert_eq!(LONG.poll(|| Ok(attempts.next().unwrap())).unwrap(), 7);
    }

    #[test]
    fn failed_attempt_is_not_repeated() {
        let mut attempts = [Err(anyhow!("broken")), Ok(true)].into_iter();
        assert_eq!(LONG.until("repair", || attempts.next().unwrap()).unwrap_err().to_string(), "broken");
    }

    #[test]
    fn timeout_names_the_condition() {
        let error = Wait { timeout: Duration::from_millis(5), ..LONG }.until("a member", || Ok(false)).unwrap_err();
        assert_eq!(error.to_string(), "after 5.0ms, still waiting for: a member");
    }
}
