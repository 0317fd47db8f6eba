//! The system calls that parents and their child processes need.

use std::convert::Infallible;
use std::process::{self, Child, Command};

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

/// Raises the limit on open files as far as allowed. Each child takes two, and the usual limit is 1,024.
pub(super) fn allow_many_children() -> Result<()> {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    }
    Ok(())
}

/// What the parent tells a member of a fleet, by SIGINT or SIGUSR1.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Leave,
    Write,
}

#[cfg(target_os = "linux")]
pub(super) fn order(child: &Child, order: Order) -> Result<()> {
    use rustix::process::{Pid, Signal, kill_process};

    Ok(kill_process(Pid::from_child(child), if order == Order::Leave { Signal::INT } else { Signal::USR1 })?)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn order(_: &Child, _: Order) -> Result<()> {
    anyhow::bail!("network namespaces exist only on Linux")
}

/// Replaces this process with another program, which still dies with the parent.
#[cfg(target_os = "linux")]
pub(super) fn become_program(command: &mut Command) -> Result<Infallible> {
    let error = std::os::unix::process::CommandExt::exec(command);
    anyhow::bail!("cannot run {}: {error}", command.get_program().display())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn become_program(_: &mut Command) -> Result<Infallible> {
    anyhow::bail!("network namespaces exist only on Linux")
}
