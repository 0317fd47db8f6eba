//! Handles Ctrl-C with a flag that every wait checks, so that an interrupted run cleans up like a failed one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

static RAISED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// The longest time that a sleep goes without checking the interrupt flag.
const LONGEST_NAP: Duration = Duration::from_millis(50);

/// Installs handlers so that Ctrl-C, SIGTERM and SIGHUP raise the interrupt flag instead of ending the process.
pub(crate) fn listen() -> Result<()> {
    for signal in [SIGINT, SIGTERM, SIGHUP] {
        signal_hook::flag::register(signal, Arc::clone(&RAISED)).context("cannot listen for signals")?;
    }
    Ok(())
}

/// Returns whether a signal has interrupted the run.
pub(crate) fn is_raised() -> bool {
    RAISED.load(Ordering::Relaxed)
}

/// Fails if a signal has interrupted the run.
pub(crate) fn check() -> Result<()> {
    ensure!(!is_raised(), "stopped by a signal");
    Ok(())
}

/// Sleeps for `time`, but fails as soon as a signal interrupts the run.
pub(crate) fn sleep(time: Duration) -> Result<()> {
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
