//! Waits for Ctrl-C, SIGTERM or SIGHUP.

use std::io;
use std::time::{Duration, Instant};

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Signals within this interval count as one stop request. A terminal sends Ctrl-C to the whole process group, and the
/// parent process may forward it as well.
const ONE_WISH: Duration = Duration::from_secs(1);

/// Listens for stop signals from its creation on, so that an early signal is not lost.
pub(crate) struct Stop {
    #[cfg(unix)]
    interrupt: Signal,
    #[cfg(unix)]
    terminate: Signal,
}

impl Stop {
    /// Drops `work` and returns `None` if a stop is asked for first, or was since the last wait.
    pub(crate) async fn unless_asked<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.asked() => None,
            done = work => Some(done),
        }
    }

    /// Waits for a second stop request, ignoring signals that arrive within [`ONE_WISH`] of this call.
    pub(crate) async fn asked_again(&mut self) {
        let first = Instant::now();
        loop {
            self.asked().await;
            if first.elapsed() >= ONE_WISH {
                return;
            }
        }
    }
}

#[cfg(unix)]
impl Stop {
    pub(crate) fn listen() -> io::Result<Stop> {
        Ok(Stop { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for the next signal. This method is cancel safe.
    pub(crate) async fn asked(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => (),
            _ = self.terminate.recv() => (),
        }
    }
}

#[cfg(not(unix))]
impl Stop {
    pub(crate) fn listen() -> io::Result<Stop> {
        Ok(Stop {})
    }

    /// Waits for the next signal.
    pub(crate) async fn asked(&mut self) {
        // If no handler can be installed, Ctrl-C terminates the process by default.
        if tokio::signal::ctrl_c().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Waits for SIGHUP. A handler would undo `nohup`, so there is one only where /proc says that the signal is not ignored.
pub(crate) async fn hangup() {
    #[cfg(unix)]
    if let Ok(status) = std::fs::read_to_string("/proc/self/status")
        && let Some(ignored) = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))
        // SIGHUP is the lowest bit.
        && u128::from_str_radix(ignored.trim(), 16).is_ok_and(|mask| mask & 1 == 0)
        && let Ok(mut hangup) = signal(SignalKind::hangup())
    {
        hangup.recv().await;
        return;
    }
    std::future::pending().await
}
