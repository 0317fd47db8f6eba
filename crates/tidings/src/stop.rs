//! Waits for Ctrl-C or SIGTERM.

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
