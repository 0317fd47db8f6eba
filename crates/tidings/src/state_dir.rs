//! The directories in which agents keep their state.

use std::env;
use std::path::PathBuf;

pub(crate) use tidings_tokio::internal::state_dir;

/// Returns the directory that a service manager or an image provides, in `$STATE_DIRECTORY`.
pub(crate) fn provided_dir() -> Option<PathBuf> {
    // systemd lists all directories of the unit.
    env::split_paths(&env::var_os("STATE_DIRECTORY")?).next().filter(|path| !path.as_os_str().is_empty())
}
