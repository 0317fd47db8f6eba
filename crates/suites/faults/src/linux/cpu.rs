//! A share of a core that a process may not pass, or that others cannot take from it.

use std::io::Write as _;
use std::process::id;

use anyhow::Result;
use tidings_harness::CpuGroup;

/// Our groups begin so; then comes the id of the process that made them.
const PREFIX: &str = "tidings-faults-";

/// A control group of this run. Dropping it puts its processes back and removes the group.
#[derive(Debug)]
pub(crate) struct Share(CpuGroup);

impl Share {
    /// Lets the process have so many hundredths of a core from now on.
    pub(crate) fn of(process: u32, percent: u64) -> Result<Share> {
        let share = Share::new()?;
        share.0.limit(percent as f64 / 100.0)?;
        share.0.add(process)?;
        Ok(share)
    }

    /// Lets this process, and those that it starts from now on, run before the machine's other work.
    pub(crate) fn first() -> Result<Share> {
        let share = Share::new()?;
        share.0.favour()?;
        share.0.add(id())?;
        Ok(share)
    }

    fn new() -> Result<Share> {
        Ok(Share(CpuGroup::root()?.create(&format!("{PREFIX}{}", id()))?))
    }

    /// In how many periods the process had to wait so far.
    pub(crate) fn throttled(&self) -> Result<u64> {
        self.0.throttled()
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Err(error) = self.0.remove() {
            let _ = writeln!(std::io::stderr(), "warning: {} stays behind: {error:#}", self.0.path().display());
        }
    }
}

/// The groups that were made by a run of such a process.
pub(crate) fn left_by(is_wanted: impl Fn(i32) -> bool) -> Vec<CpuGroup> {
    let groups = CpuGroup::root().into_iter().flat_map(|root| root.children());
    let owner = |group: &CpuGroup| owner(group.path().file_name()?.to_str()?);
    groups.filter(|group| owner(group).is_some_and(&is_wanted)).collect()
}

/// The process whose run made the group of this name, if it is one of ours.
fn owner(name: &str) -> Option<i32> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_groups_have_an_owner() {
        assert_eq!(owner("tidings-faults-4711"), Some(4711));
        for other in ["", "user.slice", "tidings-faults-", "tidings-faults-4711-0-host-1"] {
            assert_eq!(owner(other), None, "{other}");
        }
    }
}
