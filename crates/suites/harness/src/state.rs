//! Keeps the default data directories of agents out of the home, and apart from each other.

use std::io;
use std::process::Command;

use tempfile::TempDir;

/// The variable with the directory in which agents create their default data directories. If it is empty, they use the
/// home. Give a host the same value at each start, and its agent remembers.
pub const STATE_DIRECTORY: &str = "STATE_DIRECTORY";

/// Calls `spawn` with a new [`STATE_DIRECTORY`] in `command`, unless that has one. An agent then starts as on a new host.
/// Keep the returned directory until the process has ended.
pub fn with_own_state<T>(
    command: &mut Command,
    spawn: impl FnOnce(&mut Command) -> io::Result<T>,
) -> io::Result<(T, Option<TempDir>)> {
    if command.get_envs().any(|(name, value)| name == STATE_DIRECTORY && value.is_some()) {
        return Ok((spawn(command)?, None));
    }

    let directory = tempfile::tempdir()?;
    let spawned = spawn(command.env(STATE_DIRECTORY, directory.path()));
    // The command may be used again.
    command.env_remove(STATE_DIRECTORY);
    Ok((spawned?, Some(directory)))
}
