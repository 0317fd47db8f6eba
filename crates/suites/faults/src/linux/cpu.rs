//! Control groups that cap a process's CPU time or give it priority.

use std::io::Write as _;
use std::process::id;

use anyhow::Result;
use tidings_harness::CpuGroup;

/// The name prefix of this suite's control groups. The id of the creating process follows.
const PREFIX: &str = "tidings-faults-";

/// Ends the name of the group that has priority, so that a run can also have one with a limit.
const FIRST: &str = "-first";

/// A control group of this run. Dropping it moves its processes to the root group and removes it.
#[derive(Debug)]
pub(crate) struct Share(CpuGroup);

impl Share {
    /// Limits `process` to `percent` percent of a core.
    pub(crate) fn of(process: u32, percent: u64) -> Result<Share> {
        let share = Share::new("")?;
        share.0.limit(percent as f64 / 100.0)?;
        share.0.add(process)?;
        Ok(share)
    }

    /// Gives the current process and its future children CPU priority over the machine's other work.
    pub(crate) fn first() -> Result<Share> {
        let share = Share::new(FIRST)?;
        share.0.favour()?;
        share.0.add(id())?;
        Ok(share)
    }

    fn new(suffix: &str) -> Result<Share> {
        Ok(Share(CpuGroup::root()?.create(&format!("{PREFIX}{}{suffix}", id()))?))
    }

    /// Returns the number of periods in which the process has been throttled.
    pub(crate) fn throttled(&self) -> Result<u64> {
        self.0.throttled()
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Err(error) = self.0.remove() {
            let _ = writeln!(std::io::stderr(), "warning: {} was left behind: {error:#}", self.0.path().display());
        }
    }
}

/// Returns this suite's control groups whose creator's process id satisfies `is_wanted`.
pub(crate) fn left_by(is_wanted: impl Fn(i32) -> bool) -> Vec<CpuGroup> {
    let groups = CpuGroup::root().into_iter().flat_map(|root| root.children());
    let owner = |group: &CpuGroup| owner(group.path().file_name()?.to_str()?);
    groups.filter(|group| owner(group).is_some_and(&is_wanted)).collect()
}

/// Returns the id of the process that created the group `name`, or `None` if the group is not this suite's.
fn owner(name: &str) -> Option<i32> {
    name.strip_prefix(PREFIX)?.trim_end_matches(FIRST).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_pid_is_parsed_only_from_our_cgroup_names() {
        assert_eq!(owner("tidings-faults-4711"), Some(4711));
        assert_eq!(owner("tidings-faults-4711-first"), Some(4711));
        for other in ["", "user.slice", "tidings-faults-", "tidings-faults-4711-0-host-1"] {
            assert_eq!(owner(other), None, "{other}");
        }
    }
}
