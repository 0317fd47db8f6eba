//! Cleans up after earlier runs that were killed.

use std::fs;
use std::io::Write as _;
use std::process::id;

use anyhow::Result;
use rustix::process::{Pid, Signal, kill_process};

use crate::linux::{cpu, namespace};

/// Kills the agents and removes the namespaces, files and control groups of runs that have ended.
pub(crate) fn remove() -> Result<()> {
    let mut left = namespace::left_by(|owner| !is_running(owner));
    for name in &left {
        for process in namespace::processes(name)? {
            if let Some(process) = Pid::from_raw(process) {
                // The process may have exited in the meantime.
                let _ = kill_process(process, Signal::KILL);
            }
        }
        namespace::remove(name)?;
    }
    // Remove the control groups after killing the agents, which may be in them.
    for group in cpu::left_by(|owner| !is_running(owner)) {
        group.remove()?;
        left.push(group.path().display().to_string());
    }
    if !left.is_empty() {
        writeln!(std::io::stdout(), "removed what a killed run left behind: {}\n", left.join(", "))?;
    }
    Ok(())
}

/// Returns whether `process` is another live run of this suite. Process ids are reused, so its name must match too.
fn is_running(process: i32) -> bool {
    let name = |process: String| fs::read_to_string(format!("/proc/{process}/comm")).ok();
    let ours = name("self".to_owned());
    u32::try_from(process).is_ok_and(|process| process != id()) && ours.is_some() && name(process.to_string()) == ours
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unrelated_process_does_not_count_as_a_running_suite() {
        // Init, and an id beyond the highest that Linux gives.
        assert!(!is_running(1));
        assert!(!is_running(1 << 22));
    }
}
