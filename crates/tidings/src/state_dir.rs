//! The directories in which agents keep their state.

use std::path::PathBuf;
use std::{env, io};

/// Returns `$XDG_STATE_HOME/tidings`, by default `~/.local/state/tidings`, on every system. It may not exist yet.
pub(crate) fn state_dir() -> io::Result<PathBuf> {
    let named = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let base = named.or_else(|| Some(env::home_dir()?.join(".local/state")));
    Ok(base.ok_or_else(|| io::Error::other("this user has no home directory"))?.join("tidings"))
}

/// Returns the directory that a service manager or an image provides, in `$STATE_DIRECTORY`.
pub(crate) fn provided_dir() -> Option<PathBuf> {
    // systemd lists all directories of the unit.
    env::split_paths(&env::var_os("STATE_DIRECTORY")?).next().filter(|path| !path.as_os_str().is_empty())
}
