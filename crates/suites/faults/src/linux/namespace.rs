//! A named network namespace, managed with `ip netns`.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Command, id};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use anyhow::{Context, Result, anyhow};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use tidings_harness::{NameServer, Zone};

use crate::linux::tool;

/// The name prefix of this suite's namespaces. The id of the creating process follows.
const PREFIX: &str = "tidings-faults-";
/// Where `ip netns` keeps the namespaces.
const NAMESPACES: &str = "/var/run/netns";
/// The directory of per-namespace files that `ip netns exec` mounts over those in /etc.
const FILES: &str = "/etc/netns";

/// A network namespace. Dropping it removes it, with all interfaces in it.
#[derive(Debug)]
pub(crate) struct Namespace {
    name: String,
}

impl Namespace {
    /// Creates a namespace whose name is unique across runs and calls.
    pub(crate) fn create(role: &str) -> Result<Namespace> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("{PREFIX}{}-{}-{role}", id(), COUNT.fetch_add(1, Ordering::Relaxed));
        tool::run(tool::command("ip").args(["netns", "add", &name]), "")
            .context("cannot make a network namespace; in a container this takes CAP_SYS_ADMIN")?;
        Ok(Namespace { name })
    }

    /// Returns the name by which `ip` knows the namespace.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Runs `ip` commands, one per line, inside the namespace.
    pub(crate) fn ip(&self, commands: &str) -> Result<()> {
        tool::run(tool::command("ip").args(["-n", &self.name, "-batch", "-"]), commands).map(drop)
    }

    /// Returns a command that runs `program` inside the namespace, with the files of
    /// [`write_file`](Namespace::write_file) in place.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = tool::command("ip");
        command.args(["netns", "exec", &self.name]).arg(program);
        command
    }

    /// Writes a file that programs in the namespace see as /etc/`file`, and returns its real path. A running program
    /// sees the change only if the file existed when it started.
    pub(crate) fn write_file(&self, file: &str, content: &str) -> Result<PathBuf> {
        let directory = Path::new(FILES).join(&self.name);
        fs::create_dir_all(&directory).with_context(|| format!("cannot make {}", directory.display()))?;
        let path = directory.join(file);
        // Write in place: running programs have this inode mounted, and would not see a replacement.
        fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path)
    }

    /// Starts a name server at one of the namespace's addresses.
    pub(crate) fn serve_names(&self, address: Ipv4Addr, zone: Zone) -> Result<NameServer> {
        NameServer::start(self.enter(|| Ok(UdpSocket::bind((address, 53))?))?, zone)
    }

    /// Runs `work` on a thread inside the namespace. Sockets created there stay in the namespace.
    pub(crate) fn enter<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let path = path(&self.name);
        let namespace = File::open(&path).with_context(|| format!("cannot open {}", path.display()))?;
        thread::scope(|scope| {
            let inside = scope.spawn(|| {
                move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
                    .with_context(|| format!("cannot enter {}", path.display()))?;
                work()
            });
            inside.join().map_err(|_| anyhow!("the work inside {} panicked", self.name))?
        })
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if let Err(error) = remove(&self.name) {
            let _ = writeln!(std::io::stderr(), "warning: {} was left behind: {error:#}", self.name);
        }
    }
}

/// Returns the names of this suite's namespaces and their file directories whose creator's process id satisfies
/// `is_wanted`.
pub(crate) fn left_by(is_wanted: impl Fn(i32) -> bool) -> Vec<String> {
    let entries = [NAMESPACES, FILES].into_iter().filter_map(|directory| fs::read_dir(directory).ok()).flatten();
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| owner(name).is_some_and(&is_wanted)).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Returns the id of the process that created the namespace `name`, or `None` if the namespace is not this suite's.
fn owner(name: &str) -> Option<i32> {
    let (owner, _) = name.strip_prefix(PREFIX)?.split_once('-')?;
    owner.parse().ok()
}

/// Returns the ids of the processes in the namespace `name`.
pub(crate) fn processes(name: &str) -> Result<Vec<i32>> {
    if !path(name).exists() {
        return Ok(Vec::new());
    }
    let listed = match tool::run(tool::command("ip").args(["netns", "pids", name]), "") {
        Err(_) if !path(name).exists() => return Ok(Vec::new()),
        listed => listed?,
    };
    listed.lines().map(|line| line.trim().parse().with_context(|| format!("{line:?} is no process id"))).collect()
}

/// Removes the namespace `name` and its files, if they exist.
pub(crate) fn remove(name: &str) -> Result<()> {
    let files = Path::new(FILES).join(name);
    if files.exists() {
        match fs::remove_dir_all(&files) {
            Err(error) if files.exists() => {
                return Err(error).with_context(|| format!("cannot remove {}", files.display()));
            }
            _ => {}
        }
        // This suite may have created /etc/netns. Removing it fails harmlessly unless it is empty.
        let _ = fs::remove_dir(FILES);
    }
    if !path(name).exists() {
        return Ok(());
    }
    match tool::run(tool::command("ip").args(["netns", "delete", name]), "") {
        // Another run may remove the same leftovers at the same time.
        Err(error) if path(name).exists() => Err(error),
        _ => Ok(()),
    }
}

fn path(name: &str) -> PathBuf {
    Path::new(NAMESPACES).join(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_pid_is_parsed_only_from_our_namespace_names() {
        assert_eq!(owner("tidings-faults-4711-0-host-1"), Some(4711));
        for other in ["", "blue", "tidings-faults", "tidings-faults-", "tidings-faults-blue-1", "tidings-faults-4711"] {
            assert_eq!(owner(other), None, "{other}");
        }
    }
}
