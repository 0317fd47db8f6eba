//! Finds files that another user has left in the data directory, as a start with `sudo` or a restored backup does.

use std::path::Path;

/// Names a file of another user that this process cannot write, and the way out. Call it before SQLite opens a file,
/// because closing one releases its locks.
#[cfg(unix)]
pub(super) fn foreign_file(directory: &Path) -> Option<String> {
    use std::fs::{self, File};
    use std::io::ErrorKind::PermissionDenied;
    use std::os::unix::fs::MetadataExt;

    use tidings_tokio::internal::command_line;

    let own = rustix::process::geteuid().as_raw();
    let (file, owner) = fs::read_dir(directory).ok()?.flatten().find_map(|entry| {
        let owner = entry.metadata().ok().filter(|it| it.is_file() && it.uid() != own)?.uid();
        let error = File::options().read(true).write(true).open(entry.path()).err()?;
        (error.kind() == PermissionDenied).then(|| (entry.file_name(), owner))
    })?;

    let owner = if owner == 0 { "root".to_owned() } else { format!("the user {owner}") };
    let directory = std::path::absolute(directory).ok()?;
    let command = command_line("chown -R", &[], &[&own.to_string(), &directory.to_string_lossy()])?;
    Some(format!(
        "the file {file:?} belongs to {owner}, so this agent, which runs as the user {own}, cannot write it. As root, \
         run:\n{command}"
    ))
}

#[cfg(not(unix))]
pub(super) fn foreign_file(_: &Path) -> Option<String> {
    None
}
