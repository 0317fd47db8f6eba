//! The token that an agent generates if it is given none, and the lock that makes it safe for the commands to send.
//!
//! Anybody can listen at the port of a stopped agent. So the agent takes a lock after it has the port, and releases it
//! before the port. A command opens the lock file, connects, and sends the token only if that file is still locked. Each
//! run of the agent has a new lock file, so one run then had the port all the while.
//!
//! The lock is not on the token's own file, because nobody could read that on Windows, or replace it.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tidings_tokio::internal::replace_file;

use crate::state_dir::state_dir;

/// Returns the token's file for the API at `address`, such as `127.0.0.1-8000.token` in the state directory.
pub(crate) fn path_for(address: SocketAddr) -> io::Result<PathBuf> {
    // Windows allows no colon in a file's name.
    let ip = address.ip().to_canonical().to_string().replace(':', "_");
    Ok(state_dir()?.join(format!("{ip}-{}.token", address.port())))
}

/// The agent's lock. Drop it before the listener.
#[derive(Debug)]
pub(crate) struct Lock {
    _file: File,
    /// The files that are of no use after this run.
    leftovers: Vec<PathBuf>,
}

impl Lock {
    /// Takes the lock of the token at `path`, and generates that token if there is none. A new token is deleted with
    /// the lock if `is_temporary`.
    ///
    /// Call it right after binding the port. Linux releases the files of a killed process from the highest descriptor
    /// down, so the lock then ends before the port is free.
    pub(crate) fn take(path: &Path, is_temporary: bool) -> io::Result<Lock> {
        let (mut directory, mut options) = (DirBuilder::new(), OpenOptions::new());
        #[cfg(unix)]
        {
            std::os::unix::fs::DirBuilderExt::mode(&mut directory, 0o700);
            std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        }
        directory.recursive(true).create(path.parent().unwrap_or(path))?;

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

        let mut leftovers = Vec::new();
        if !path.try_exists()? {
            let mut secret = [0; 32];
            getrandom::fill(&mut secret).map_err(|error| io::Error::other(error.to_string()))?;
            replace_file(path, base16ct::lower::encode_string(&secret) + "\n")?;
            leftovers.extend(is_temporary.then(|| path.to_owned()));
        }
        // With a home that others can write to, one of them may have chosen the token.
        #[cfg(unix)]
        if std::os::unix::fs::MetadataExt::uid(&path.metadata()?) != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other("it belongs to another user"));
        }

        discard(&current);
        fs::rename(next, &current)?;
        leftovers.push(current);
        Ok(Lock { _file: file, leftovers })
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
#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) address: SocketAddr,
    pub(crate) token_file: PathBuf,
    lock: File,
}

impl Holder {
    /// Returns the run that listens at `address` now, if there is one.
    pub(crate) fn of(address: SocketAddr) -> Option<Holder> {
        let token_file = path_for(address).ok()?;
        let lock = File::open(token_file.with_extension("lock")).ok()?;
        Some(Holder { address, token_file, lock }).filter(Holder::has_port)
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

    fn holder(token_file: &Path) -> Holder {
        let lock = File::open(token_file.with_extension("lock")).unwrap();
        Holder { address: ([127, 0, 0, 1], 1).into(), token_file: token_file.to_owned(), lock }
    }

    /// Between two runs, a stranger may have accepted the command's connection.
    #[test]
    fn next_run_does_not_vouch_for_a_connection_to_the_last() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.token");
        // A killed agent leaves its files behind.
        let mut killed = Lock::take(&path, false).unwrap();
        killed.leftovers.clear();
        let (one, other) = (holder(&path), holder(&path));
        assert!(one.has_port() && other.has_port());

        drop(killed);
        let _next = Lock::take(&path, false).unwrap();
        assert!(!one.has_port() && !other.has_port());
        assert!(holder(&path).has_port());
    }

    #[test]
    fn hosts_that_share_a_home_do_not_share_a_token() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.token");
        let first = Lock::take(&path, false).unwrap();
        assert!(Lock::take(&path, false).unwrap_err().to_string().contains("another host"));
        let command = holder(&path);
        assert!(command.has_port());

        drop(first);
        Lock::take(&path, false).unwrap();
        drop(command);
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1, "only the token stays");
    }
}
