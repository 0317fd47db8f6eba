//! The token that an agent generates if it is given none, and the lock by which the commands find that agent.
//!
//! Anybody can listen at the port of a stopped agent, and `curl` or a browser then sends them the token. So each run of
//! the agent has a new token, which is valid only while that run has the port.
//!
//! The commands do not send it even then. The agent takes a lock after it has the port, and releases it before the port.
//! A command opens the lock file, connects, and sends the token only if that file is still locked. Each run has a new lock
//! file, so one run then had the port all the while. The lock is not on the token's own file, because nobody could read
//! that on Windows, or replace it.
//!
//! Hosts and containers may share the directory, but each has its own loopback. So the token ends with the name of the
//! one that it is for, and the commands send it nowhere else.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use tidings_tokio::internal::replace_file;

use crate::state_dir::{provided_dir, state_dir};
use crate::words::read;

/// Returns the directories that may hold the token, the best first. The commands of the same user search the first even
/// if they lack the agent's environment, and none of them knows `data_dir`.
fn directories(data_dir: Option<&Path>) -> impl Iterator<Item = PathBuf> {
    state_dir().into_iter().chain(provided_dir()).chain(data_dir.map(Path::to_owned))
}

/// Returns the name of the token's file for the API at `address`, such as `127.0.0.1-8000.token`.
fn file_name(address: SocketAddr) -> String {
    // Windows allows no colon in a file's name.
    let ip = address.ip().to_canonical().to_string().replace(':', "_");
    format!("{ip}-{}.token", address.port())
}

/// Names the loopback of this process: by the boot and the network namespace on Linux, and by the host's name elsewhere.
fn this_loopback() -> String {
    let of_linux = || {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(boot + fs::read_link("/proc/self/ns/net").ok()?.to_str()?)
    };
    let name = of_linux().or_else(|| dns_lookup::get_hostname().ok()).unwrap_or_default();
    name.chars().filter(char::is_ascii_alphanumeric).collect()
}

/// A new token, which is in its file.
pub(crate) struct Generated {
    pub(crate) token: String,
    pub(crate) path: PathBuf,
    pub(crate) lock: Lock,
}

/// Generates the token of the API that listens at `address`, in the first directory that takes it. With `is_temporary`,
/// the file is deleted with the lock.
pub(crate) fn generate(address: SocketAddr, data_dir: Option<&Path>, is_temporary: bool) -> Result<Generated, Nowhere> {
    in_first_directory(data_dir, |directory| Generated::at(directory.join(file_name(address)), is_temporary))
}

/// Checks that [`generate`] would find a directory. Leaves nothing behind.
pub(crate) fn check(data_dir: Option<&Path>) -> Result<(), Nowhere> {
    in_first_directory(data_dir, |directory| {
        let existing = directory.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."));
        let probe = existing.join(format!(".tidings-{}", getrandom::u64().map_err(io::Error::other)?));
        File::create_new(&probe).map(drop).and_then(|()| fs::remove_file(probe))
    })
}

fn in_first_directory<T>(data_dir: Option<&Path>, attempt: impl Fn(&Path) -> io::Result<T>) -> Result<T, Nowhere> {
    let mut refusals = Vec::new();
    for directory in directories(data_dir) {
        match attempt(&directory) {
            Ok(done) => return Ok(done),
            Err(error) => refusals.push((directory, error)),
        }
    }
    Err(Nowhere(refusals))
}

/// No directory takes the token. Holds the error of each.
#[derive(Debug)]
pub(crate) struct Nowhere(Vec<(PathBuf, io::Error)>);

impl fmt::Display for Nowhere {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tried = Vec::from_iter(self.0.iter().map(|(path, error)| format!("{}: {error}", path.display())));
        write!(
            f,
            "cannot keep a token for the API ({}). Set http.token_file (--http-token-file) to a file with a token, which \
             `openssl rand -hex 32` makes. Or set HOME, STATE_DIRECTORY or data_dir to a directory that the agent can \
             write to",
            if tried.is_empty() { "this user has no home directory".to_owned() } else { tried.join("; ") }
        )
    }
}

/// The agent's lock. Drop it before the listener.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
    /// The files that are of no use after this run.
    leftovers: Vec<PathBuf>,
}

impl Generated {
    /// Takes the lock of the file at `path`, and replaces its token.
    ///
    /// Call it after binding the port. Linux releases the files of a killed process from the highest descriptor down, so
    /// the lock then ends before the port is free.
    fn at(path: PathBuf, is_temporary: bool) -> io::Result<Generated> {
        let (mut directory, mut options) = (DirBuilder::new(), OpenOptions::new());
        #[cfg(unix)]
        {
            std::os::unix::fs::DirBuilderExt::mode(&mut directory, 0o700);
            std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        }
        directory.recursive(true).create(path.parent().unwrap_or(&path))?;

        let (current, next) = (path.with_extension("lock"), path.with_extension("lock.new"));
        let file = options.write(true).create(true).open(&next)?;
        let is_taken = match file.try_lock() {
            Ok(()) => File::open(&current).is_ok_and(|file| is_locked(&file)),
            Err(TryLockError::WouldBlock) => true,
            Err(TryLockError::Error(error)) => return Err(error),
        };
        if is_taken {
            return Err(io::Error::other("an agent on another host or in another container uses it"));
        }

        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(io::Error::other)?;
        let token = format!("{}.{}", base16ct::lower::encode_string(&secret), this_loopback());
        replace_file(&path, format!("{token}\n"))?;

        discard(&current);
        fs::rename(next, &current)?;
        let leftovers = is_temporary.then(|| path.clone()).into_iter().chain([current]).collect();
        Ok(Generated { token, path, lock: Lock { _file: file, leftovers } })
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        for path in &self.leftovers {
            discard(path);
        }
    }
}

/// Deletes a file that a command may have open. On some of Windows' file systems, such a file keeps its name until it is
/// closed, and cannot be replaced. So it gets another name first.
fn discard(path: &Path) {
    let aside = path.with_added_extension(getrandom::u64().unwrap_or_default().to_string());
    let _ = fs::rename(path, &aside).and_then(|()| fs::remove_file(aside));
}

/// A run of one of this user's agents that has a generated token.
pub(crate) struct Holder {
    pub(crate) address: SocketAddr,
    pub(crate) token: String,
    lock: File,
}

impl Holder {
    /// Returns the run that listens at `address` now, if there is one.
    pub(crate) fn of(address: SocketAddr) -> Option<Holder> {
        directories(None).find_map(|directory| Holder::in_file(&directory.join(file_name(address)), address))
    }

    fn in_file(path: &Path, address: SocketAddr) -> Option<Holder> {
        // A run writes its token before its lock, so the token is that of the lock for as long as that is held.
        let lock = File::open(path.with_extension("lock")).ok()?;
        let token = read(path).ok()?.trim().to_owned();
        let is_for_here = token.split_once('.')?.1 == this_loopback();
        Some(Holder { address, token, lock }).filter(|holder| is_for_here && holder.has_port())
    }

    /// Returns whether the run has had its port ever since [`of`](Holder::of).
    pub(crate) fn has_port(&self) -> bool {
        is_locked(&self.lock)
    }
}

/// Tries a shared lock, so that two commands cannot mistake each other for the agent.
fn is_locked(file: &File) -> bool {
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holder(path: &Path) -> Option<Holder> {
        Holder::in_file(path, ([127, 0, 0, 1], 1).into())
    }

    /// Between two runs, a stranger may have accepted the command's connection.
    #[test]
    fn next_run_does_not_vouch_for_a_connection_to_the_last() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.token");
        // A killed agent leaves its files behind.
        let mut killed = Generated::at(path.clone(), false).unwrap();
        killed.lock.leftovers.clear();
        let (one, other) = (holder(&path).unwrap(), holder(&path).unwrap());
        assert!(one.has_port() && other.has_port());

        drop(killed);
        let next = Generated::at(path.clone(), false).unwrap();
        assert!(!one.has_port() && !other.has_port());
        assert_eq!(holder(&path).unwrap().token, next.token);
        assert_ne!(one.token, next.token);
    }

    #[test]
    fn hosts_that_share_a_home_do_not_share_a_token() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.token");
        let first = Generated::at(path.clone(), false).unwrap();
        assert!(Generated::at(path.clone(), false).err().unwrap().to_string().contains("another host"));
        let command = holder(&path).unwrap();

        let (secret, _) = first.token.split_once('.').unwrap();
        fs::write(&path, format!("{secret}.elsewhere")).unwrap();
        assert!(holder(&path).is_none());

        drop(first);
        Generated::at(path, false).unwrap();
        drop(command);
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1, "only the token stays");
    }
}
