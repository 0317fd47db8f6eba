//! Control groups of the kernel's CPU controller, version 2 or 1.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

/// Where control groups are mounted.
const MOUNT: &str = "/sys/fs/cgroup";
/// The period that container runtimes use.
const USUAL_PERIOD: Duration = Duration::from_millis(100);
/// The kernel accepts no shorter quota, and no longer period.
const SHORTEST_QUOTA: Duration = Duration::from_millis(1);
const LONGEST_PERIOD: Duration = Duration::from_secs(1);
/// How long to retry removing a group whose processes are still exiting.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVAL_NAP: Duration = Duration::from_millis(20);

/// A control group. It exists until [`remove`](CpuGroup::remove) is called.
#[derive(Clone, Debug)]
pub struct CpuGroup {
    root: PathBuf,
    path: PathBuf,
    is_version_2: bool,
}

impl CpuGroup {
    /// Returns the root control group, or an error if the machine has no CPU controller.
    pub fn root() -> Result<CpuGroup> {
        CpuGroup::root_in(Path::new(MOUNT))
    }

    fn root_in(mount: &Path) -> Result<CpuGroup> {
        let is_version_2 = mount.join("cgroup.controllers").exists();
        let root = if is_version_2 { mount.to_path_buf() } else { mount.join("cpu") };
        ensure!(
            root.join("cgroup.procs").exists(),
            "this machine cannot limit a CPU: {0} has neither cgroup.controllers (version 2) nor cpu/cgroup.procs \
             (version 1); mount cgroup2 there, or the version 1 controller at {0}/cpu",
            mount.display()
        );
        Ok(CpuGroup { path: root.clone(), root, is_version_2 })
    }

    /// Returns the group's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the subgroup at the relative `path`, without creating it.
    #[must_use]
    pub fn child(&self, path: impl AsRef<Path>) -> CpuGroup {
        CpuGroup { path: self.path.join(path), ..self.clone() }
    }

    /// Returns the direct subgroups.
    pub fn children(&self) -> Vec<CpuGroup> {
        let entries = fs::read_dir(&self.path).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()));
        entries.filter(|path| path.is_dir()).map(|path| self.child(path)).collect()
    }

    /// Creates a subgroup. In cgroup v2, a group holds either processes or subgroups, never both.
    pub fn create(&self, name: &str) -> Result<CpuGroup> {
        if self.is_version_2 && !self.read("cgroup.subtree_control")?.split_whitespace().any(|word| word == "cpu") {
            self.write("cgroup.subtree_control", "+cpu").context(
                "cannot enable the cpu controller; this takes root, and a kernel or container that offers the \
                 controller",
            )?;
        }
        let group = self.child(name);
        fs::create_dir(&group.path).with_context(|| {
            format!("cannot create the control group {}; this takes root and a writable mount", group.path.display())
        })?;
        Ok(group)
    }

    /// Moves a process and all its threads into the group. Children that it spawns later start there too.
    pub fn add(&self, process: u32) -> Result<()> {
        self.write("cgroup.procs", &process.to_string())
    }

    /// Limits the group's processes to a total of `cores` cores, at least 0.001. Below 0.01, the quota stays at 1 ms
    /// and the period grows.
    pub fn limit(&self, cores: f64) -> Result<()> {
        let least = SHORTEST_QUOTA.div_duration_f64(LONGEST_PERIOD);
        ensure!((least..=1e3).contains(&cores), "a quota is {cores:.5} cores; the kernel allows no less than {least}");
        let period = SHORTEST_QUOTA.div_f64(cores).clamp(USUAL_PERIOD, LONGEST_PERIOD);
        self.set_quota(Some(period.mul_f64(cores).max(SHORTEST_QUOTA)), period)
    }

    /// Removes the CPU limit.
    pub fn lift(&self) -> Result<()> {
        self.set_quota(None, USUAL_PERIOD)
    }

    fn set_quota(&self, quota: Option<Duration>, period: Duration) -> Result<()> {
        let none = if self.is_version_2 { "max" } else { "-1" };
        let quota = quota.map_or_else(|| none.to_owned(), |quota| quota.as_micros().to_string());
        let period = period.as_micros().to_string();
        let written = if self.is_version_2 {
            self.write("cpu.max", &format!("{quota} {period}"))
        } else {
            self.write("cpu.cfs_period_us", &period).and_then(|()| self.write("cpu.cfs_quota_us", &quota))
        };
        written.context("cannot set a quota; the kernel needs CONFIG_CFS_BANDWIDTH")
    }

    /// Gives the group the highest CPU weight, so that its processes rarely wait for others.
    pub fn favour(&self) -> Result<()> {
        if self.is_version_2 { self.write("cpu.weight", "10000") } else { self.write("cpu.shares", "262144") }
    }

    /// Returns the number of periods in which the group was throttled.
    pub fn throttled(&self) -> Result<u64> {
        let stat = self.read("cpu.stat")?;
        let count = stat.lines().find_map(|line| line.strip_prefix("nr_throttled "));
        count.and_then(|count| count.parse().ok()).with_context(|| format!("the group's cpu.stat is {stat:?}"))
    }

    /// Removes the group and its subgroups. Their processes move to the root group.
    pub fn remove(&self) -> Result<()> {
        let end = Instant::now() + REMOVAL_TIMEOUT;
        // A killed process needs processor time to end, and cannot be moved meanwhile.
        let _ = self.lift();
        self.children().iter().try_for_each(CpuGroup::remove)?;
        loop {
            for process in self.read("cgroup.procs").unwrap_or_default().lines() {
                // The process may have exited in the meantime.
                let _ = fs::write(self.root.join("cgroup.procs"), process);
            }
            match fs::remove_dir(&self.path) {
                // Another run may remove the same leftovers at the same time.
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
                // A killed process stays in its group until it has ended.
                Err(error) if error.kind() == ErrorKind::ResourceBusy && Instant::now() < end => {
                    thread::sleep(REMOVAL_NAP);
                }
                removed => return removed.with_context(|| format!("cannot remove {}", self.path.display())),
            }
        }
    }

    fn read(&self, file: &str) -> Result<String> {
        let path = self.path.join(file);
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
    }

    fn write(&self, file: &str, text: &str) -> Result<()> {
        let path = self.path.join(file);
        fs::write(&path, text).with_context(|| format!("cannot write {text:?} to {}", path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `check` on a fake cgroup mount made of plain files, since a machine has at most one cgroup version.
    fn with_files(name: &str, files: &[&str], check: impl FnOnce(Result<CpuGroup>)) {
        let mount = std::env::temp_dir().join(format!("tidings-cgroup-{}-{name}", std::process::id()));
        for file in files.iter().map(|file| mount.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
        check(CpuGroup::root_in(&mount));
        fs::remove_dir_all(mount).unwrap();
    }

    #[test]
    fn cgroup_v2_enables_controller_and_writes_one_quota_file() {
        with_files("2", &["cgroup.controllers", "cgroup.procs", "cgroup.subtree_control"], |root| {
            let root = root.unwrap();
            let group = root.create("a").unwrap();
            assert_eq!(root.read("cgroup.subtree_control").unwrap(), "+cpu");
            for (cores, written) in [(0.08, "8000 100000"), (0.01, "1000 100000"), (1.0 / 300.0, "1000 300000")] {
                group.limit(cores).unwrap();
                assert_eq!(group.read("cpu.max").unwrap(), written);
            }
            assert!(group.limit(0.0009).is_err() && group.limit(f64::NAN).is_err());
            group.lift().unwrap();
            assert_eq!(group.read("cpu.max").unwrap(), "max 100000");
        });
    }

    #[test]
    fn cgroup_v1_writes_separate_quota_and_period_files() {
        with_files("1", &["cpu/cgroup.procs"], |root| {
            let group = root.unwrap().create("a").unwrap();
            let written = || ["cpu.cfs_quota_us", "cpu.cfs_period_us"].map(|file| group.read(file).unwrap());
            group.limit(0.005).unwrap();
            assert_eq!(written(), ["1000", "200000"]);
            group.lift().unwrap();
            assert_eq!(written(), ["-1", "100000"]);
        });
    }

    #[test]
    fn missing_cpu_controller_is_an_error() {
        with_files("0", &["memory/cgroup.procs"], |root| {
            assert!(root.unwrap_err().to_string().contains("cannot limit a CPU"));
        });
    }
}
