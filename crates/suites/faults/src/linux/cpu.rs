//! A share of a core that a process may not pass: a control group of the kernel's, version 2 or 1.

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::id;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

/// Where control groups are.
const ROOT: &str = "/sys/fs/cgroup";
/// The kernel counts in periods of this length, in microseconds.
const PERIOD_US: u64 = 100_000;
/// How long a group may be busy with processes that end.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVAL_NAP: Duration = Duration::from_millis(20);

/// Our groups begin so; then comes the id of the process that made them.
const PREFIX: &str = "tidings-faults-";

/// A group with one process in it. Dropping it puts the process back and removes the group.
#[derive(Debug)]
pub(crate) struct Share {
    group: PathBuf,
}

impl Share {
    /// Lets the process have so many hundredths of a core from now on.
    pub(crate) fn of(process: u32, percent: u64) -> Result<Share> {
        let quota = PERIOD_US * percent / 100;
        let root = Path::new(ROOT);
        let (parent, limits) = if is_version_2() {
            allow_limits(root)?;
            (root.to_path_buf(), vec![("cpu.max", format!("{quota} {PERIOD_US}"))])
        } else if root.join("cpu/cgroup.procs").exists() {
            let limits = vec![("cpu.cfs_period_us", PERIOD_US.to_string()), ("cpu.cfs_quota_us", quota.to_string())];
            (root.join("cpu"), limits)
        } else {
            bail!(
                "this machine cannot limit a CPU: {ROOT} has neither cgroup.controllers (version 2) nor cpu/cgroup.procs \
                 (version 1); mount cgroup2 there, or the version 1 controller at {ROOT}/cpu"
            );
        };
        let group = parent.join(format!("{PREFIX}{}", id()));
        fs::create_dir(&group).with_context(|| format!("cannot make the control group {}", group.display()))?;
        let share = Share { group };
        for (file, limit) in limits {
            share.write(file, &limit)?;
        }
        share.write("cgroup.procs", &process.to_string())?;
        Ok(share)
    }

    /// In how many periods the process had to wait so far.
    pub(crate) fn throttled(&self) -> Result<u64> {
        let stat = fs::read_to_string(self.group.join("cpu.stat")).context("the group says nothing of its CPU")?;
        let count = stat.lines().find_map(|line| line.strip_prefix("nr_throttled "));
        count.and_then(|count| count.parse().ok()).with_context(|| format!("the group's cpu.stat is {stat:?}"))
    }

    fn write(&self, file: &str, text: &str) -> Result<()> {
        let path = self.group.join(file);
        fs::write(&path, text).with_context(|| {
            format!("cannot write {text:?} to {}; the kernel needs CONFIG_CFS_BANDWIDTH for it", path.display())
        })
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.group) {
            let _ = writeln!(std::io::stderr(), "warning: {} stays behind: {error:#}", self.group.display());
        }
    }
}

/// The groups that were made by a run of such a process.
pub(crate) fn left_by(is_wanted: impl Fn(i32) -> bool) -> Vec<PathBuf> {
    let parent = if is_version_2() { PathBuf::from(ROOT) } else { Path::new(ROOT).join("cpu") };
    let groups = fs::read_dir(parent).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()));
    let owner = |group: &Path| owner(group.file_name()?.to_str()?);
    groups.filter(|group| owner(group).is_some_and(&is_wanted)).collect()
}

/// Puts the processes of this group back into the one above, and removes it.
pub(crate) fn remove(group: &Path) -> Result<()> {
    let above = group.parent().context("a group above")?.join("cgroup.procs");
    let end = Instant::now() + REMOVAL_TIMEOUT;
    loop {
        for process in fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default().lines() {
            // It may have ended meanwhile.
            let _ = fs::write(&above, process);
        }
        match fs::remove_dir(group) {
            // Another run may remove the same leftovers at the same time.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            // A process that was killed is in its group until it has ended altogether.
            Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < end => thread::sleep(REMOVAL_NAP),
            removed => return removed.with_context(|| format!("cannot remove {}", group.display())),
        }
    }
}

fn is_version_2() -> bool {
    Path::new(ROOT).join("cgroup.controllers").exists()
}

/// Lets groups below this one, of version 2, limit the CPU.
fn allow_limits(root: &Path) -> Result<()> {
    let path = root.join("cgroup.subtree_control");
    let allowed = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    if allowed.split_whitespace().any(|controller| controller == "cpu") {
        return Ok(());
    }
    fs::write(&path, "+cpu").with_context(|| {
        format!(
            "cannot allow groups to limit the CPU in {}; the kernel has to offer the controller cpu there",
            path.display()
        )
    })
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
