//! The directory in which the agents of one user keep their state.

use std::io;
use std::path::PathBuf;

use etcetera::base_strategy::{BaseStrategy, Xdg};

/// Returns `$XDG_STATE_HOME/tidings`, by default `~/.local/state/tidings`, on every system. It may not exist yet.
pub(crate) fn state_dir() -> io::Result<PathBuf> {
    let base = Xdg::new().ok().and_then(|xdg| xdg.state_dir());
    Ok(base.ok_or_else(|| io::Error::other("this user has no home directory"))?.join("tidings"))
}
