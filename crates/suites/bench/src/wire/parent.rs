//! Makes a child process die with its parent.

use std::process;

use anyhow::{Result, ensure};

/// The id of the parent process.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct Parent(u32);

impl Parent {
    /// Returns the current process, to pass to a child. The thread that spawns the child must outlive it.
    pub(super) fn this() -> Parent {
        Parent(process::id())
    }

    /// Asks the kernel to kill this process when its parent ends, in whatever way.
    #[cfg(target_os = "linux")]
    pub(super) fn die_with(self) -> Result<()> {
        use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

        set_parent_process_death_signal(Some(Signal::KILL))?;
        // The parent may have ended before the signal was set.
        let is_there = getppid().is_some_and(|parent| u32::try_from(Pid::as_raw(Some(parent))) == Ok(self.0));
        ensure!(is_there, "the process that started this one has ended");
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn die_with(self) -> Result<()> {
        let Parent(_) = self;
        anyhow::bail!("network namespaces exist only on Linux")
    }
}
