//! The process of the user's command, and other children that this process has inherited.
//!
//! As a container's first process, it becomes the parent of all that commands leave behind. tokio waits only for its
//! own children, so this module waits for all instead.

use std::io;
use std::process::{Child, Command, ExitStatus};

#[cfg(unix)]
use rustix::process::{Pid, Signal, WaitOptions};
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};

/// A command that was started. Dropping it before its exit kills it. There must be only one at a time.
pub(super) struct Process {
    pub(super) child: Child,
    has_exited: bool,
}

impl Process {
    /// With `in_own_group`, a kill also reaches the command's children, but the command cannot use the terminal.
    pub(super) fn spawn(command: &mut Command, in_own_group: bool) -> io::Result<Process> {
        if in_own_group {
            #[cfg(unix)]
            std::os::unix::process::CommandExt::process_group(command, 0);
        }
        Ok(Process { child: command.spawn()?, has_exited: false })
    }

    /// Waits for the exit. This method is cancel safe.
    #[cfg(unix)]
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let mut exits = signal(SignalKind::child())?;
        loop {
            if let Some((_, status)) = reap().find(|(pid, _)| *pid == Pid::from_child(&self.child)) {
                self.has_exited = true;
                return Ok(status);
            }
            exits.recv().await;
        }
    }

    #[cfg(not(unix))]
    pub(super) async fn wait(&mut self) -> io::Result<ExitStatus> {
        loop {
            if let Some(status) = self.child.try_wait()? {
                self.has_exited = true;
                return Ok(status);
            }
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }

    /// Kills the command, with its group if it has one. What a finished command has left running is spared.
    pub(super) fn kill(&mut self) {
        if !self.has_exited {
            #[cfg(unix)]
            let _ = rustix::process::kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.kill();
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Reaps children whenever `turn` is free. While it is locked, [`Process::wait`] does that. Ends only with an error.
#[cfg(unix)]
pub(super) async fn reap_orphans(turn: &tokio::sync::Mutex<()>) -> io::Result<()> {
    let mut exits = signal(SignalKind::child())?;
    loop {
        let idle = turn.lock().await;
        reap().for_each(drop);
        drop(idle);
        exits.recv().await;
    }
}

#[cfg(not(unix))]
pub(super) async fn reap_orphans(_: &tokio::sync::Mutex<()>) -> io::Result<()> {
    std::future::pending().await
}

/// Takes the children that have exited.
#[cfg(unix)]
fn reap() -> impl Iterator<Item = (Pid, ExitStatus)> {
    use std::os::unix::process::ExitStatusExt;

    let exited = std::iter::from_fn(|| rustix::process::wait(WaitOptions::NOHANG).ok()?);
    exited.map(|(pid, status)| (pid, ExitStatus::from_raw(status.as_raw())))
}
