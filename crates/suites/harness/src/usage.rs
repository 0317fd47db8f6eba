//! Reads a process's state and resource usage from `/proc`.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::process::Running;

impl Running {
    /// Returns the CPU time of all the process's threads, to the nanosecond: 10 ms ticks are too coarse for an idle
    /// process.
    pub fn cpu_time(&self) -> Result<Duration> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.child().id())).context("the process has ended")?;
        let mut ran = 0;
        for thread in threads {
            let path = thread?.path().join("schedstat");
            // The thread has exited in the meantime.
            let Ok(text) = fs::read_to_string(&path) else { continue };
            let time = text.split(' ').next().and_then(|time| time.parse::<u64>().ok());
            ran += time.with_context(|| format!("no time in {}: {text:?}", path.display()))?;
        }
        ensure!(ran > 0, "this kernel does not count how long threads run; it needs CONFIG_SCHED_INFO");
        Ok(Duration::from_nanos(ran))
    }

    /// Returns the process's resident memory in bytes.
    pub fn memory(&self) -> Result<f64> {
        Ok(f64::from(self.status("VmRSS:")?) * 1024.0)
    }

    /// Returns the process's anonymous resident memory in bytes: its heap, stacks and variables, without its code.
    pub fn heap(&self) -> Result<f64> {
        Ok(f64::from(self.status("RssAnon:")?) * 1024.0)
    }

    /// Returns the process's thread count.
    pub fn threads(&self) -> Result<u32> {
        self.status("Threads:")
    }

    /// Returns the target of each open file descriptor: a path, or a name such as `socket:[4711]`.
    pub fn descriptors(&self) -> Result<Vec<String>> {
        let open = fs::read_dir(format!("/proc/{}/fd", self.child().id())).context("the process has ended")?;
        // An unreadable link is a descriptor that was closed in the meantime.
        let targets = open.filter_map(|descriptor| fs::read_link(descriptor.ok()?.path()).ok());
        Ok(targets.map(|target| target.display().to_string()).collect())
    }

    /// Returns whether the kernel reports the process as stopped.
    pub fn is_stopped(&self) -> Result<bool> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child().id())).context("the process has ended")?;
        // The state follows the parenthesised process name, which may contain any character.
        Ok(stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('T')))
    }

    fn status(&self, label: &str) -> Result<u32> {
        let path = format!("/proc/{}/status", self.child().id());
        let status = fs::read_to_string(path).context("the process has ended")?;
        let number = status.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()?.parse().ok());
        number.with_context(|| format!("the status of the process has no {label}"))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn busy_process_shows_cpu_and_memory_usage() {
        let script = "i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done; echo event=ready; sleep 60";
        let running = Running::start(Command::new("sh").args(["-c", script]), "event=ready").unwrap();
        let (time, memory) = (running.cpu_time().unwrap(), running.memory().unwrap());
        assert!(time > Duration::from_millis(1), "{time:?}");
        assert!((1e5..1e8).contains(&memory), "{memory}");
    }
}
