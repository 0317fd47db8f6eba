//! Reads a process's state and resource usage on Linux.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::process::Running;

impl Running {
    /// Returns the CPU time of all the process's threads, also of those that have ended. The 10 ms ticks of `/proc` are too
    /// coarse for an idle process.
    pub fn cpu_time(&self) -> Result<Duration> {
        cfg_select! {
            target_os = "linux" => {
                let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(self.child().id().try_into()?));
                Ok(clock.and_then(nix::time::clock_gettime).context("the process has ended")?.into())
            }
            _ => anyhow::bail!("only Linux can measure another process's CPU time"),
        }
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
    use std::io::{self, Write};
    use std::process::Command;
    use std::{env, thread};

    use nix::time::{ClockId, clock_gettime};

    use super::*;

    #[test]
    fn busy_process_shows_cpu_and_memory_usage() {
        let script = "i=0; while [ $i -lt 20000 ]; do i=$((i+1)); done; echo event=ready; sleep 60";
        let running = Running::start(Command::new("sh").args(["-c", script]), "event=ready").unwrap();
        let (time, memory) = (running.cpu_time().unwrap(), running.memory().unwrap());
        assert!(time > Duration::from_millis(1), "{time:?}");
        assert!((1e5..1e8).contains(&memory), "{memory}");
    }

    #[test]
    fn cpu_time_includes_a_thread_that_has_ended() {
        let work = Duration::from_millis(200);
        if env::var_os("IS_SUBJECT").is_some() {
            let own_time = || Duration::from(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).unwrap());
            thread::spawn(move || while own_time() < work {}).join().unwrap();
            writeln!(io::stdout(), "\nevent=ready").unwrap();
            return thread::sleep(Duration::from_secs(60));
        }

        let mut command = Command::new(env::current_exe().unwrap());
        command.arg("cpu_time_includes_a_thread_that_has_ended").env("IS_SUBJECT", "1");
        let time = Running::start(&mut command, "event=ready").unwrap().cpu_time().unwrap();
        assert!(time >= work, "{time:?}");
    }
}
