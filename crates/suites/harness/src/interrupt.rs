//! Handles Ctrl-C with a flag that every wait checks, so that an interrupted run cleans up like a failed one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

static RAISED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// The longest time that a sleep goes without checking the interrupt flag.
const LONGEST_NAP: Duration = Duration::from_millis(50);

/// Returns the flag for a signal handler to raise. A suite that installs no handler is simply ended by the signal.
pub fn flag() -> Arc<AtomicBool> {
    Arc::clone(&RAISED)
}

/// Returns whether a signal has interrupted the run.
pub fn is_raised() -> bool {
    RAISED.load(Ordering::Relaxed)
}

/// Fails if a signal has interrupted the run.
pub fn check() -> Result<()> {
    ensure!(!is_raised(), "stopped by a signal");
    Ok(())
}

/// Sleeps for `time`, but fails as soon as a signal interrupts the run.
pub fn sleep(time: Duration) -> Result<()> {
    let end = Instant::now() + time;
    loop {
        check()?;
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        thread::sleep(left.min(LONGEST_NAP));
    }
}
