//! Reloads the credentials and the settings on SIGHUP, as service managers expect.

use std::io;
use std::sync::Arc;

#[cfg(unix)]
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::agent::reconfigure::Reconfigurer;
use crate::agent::service;

pub(crate) struct Hangup(#[cfg(unix)] Signal);

impl Hangup {
    /// Catches the signal from now on.
    pub(crate) fn listen() -> io::Result<Hangup> {
        Ok(Hangup(
            #[cfg(unix)]
            signal(SignalKind::hangup())?,
        ))
    }

    /// Reloads on each signal, including one that came while the node started.
    pub(crate) async fn reload(mut self, reconfigurer: Arc<Reconfigurer>) {
        while self.next().await.is_some() {
            service::reloading();
            Arc::clone(&reconfigurer).reload_what_works().await;
            service::ready();
        }
    }

    async fn next(&mut self) -> Option<()> {
        cfg_select! {
            unix => self.0.recv().await,
            _ => None,
        }
    }
}
