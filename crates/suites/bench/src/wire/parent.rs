//! Processes that die with the one that started them.

use std::process;

use anyhow::{Result, ensure};

/// Which process has started this one.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub(super) struct Parent(u32);

impl Parent {
    /// This process, for one that it starts. It must not end the thread that does so before the other process.
    pub(super) fn this() -> Parent {
        Parent(process::id())
    }

    /// From here on the kernel kills this process when its parent ends, in whatever way.
    #[cfg(target_os = "linux")]
    pub(super) fn die_with(self) -> Result<()> {
        use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};

        set_parent_process_death_signal(Some(Signal::KILL))?;
        // It may have ended before.
        let is_there = getppid().is_some_and(|parent| u32::try_from(Pid::as_raw(Some(parent))) == Ok(self.0));
        ensure!(is_there, "the process that started this one has ended");
        Ok(())
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn die_with(self) -> Result<()> {
        let Parent(_) = self;
        anyhow::bail!("network namespaces are Linux's own")
    }
}
