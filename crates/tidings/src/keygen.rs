//! `tidings keygen`: a new key for a cluster.

use std::error::Error;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use tidings_tokio::internal::shown_path;
use zeroize::Zeroizing;

/// Writes a random key to a new owner-only file, or prints it. With `if_missing`, an existing file is kept without
/// error.
pub(crate) fn keygen(path: Option<&Path>, if_missing: bool) -> Result<(), Box<dyn Error>> {
    let mut secret = Zeroizing::new([0; 32]);
    getrandom::fill(&mut *secret)?;
    let mut line = Zeroizing::new([b'\n'; 65]);
    base16ct::lower::encode(&*secret, &mut *line)?;
    let Some(path) = path else { return Ok(io::stdout().write_all(&*line)?) };
    let written = create(path).and_then(|mut file| file.write_all(&*line));
    let is_kept = |error: &io::Error| if_missing && error.kind() == io::ErrorKind::AlreadyExists;
    if written.as_ref().is_err_and(is_kept) {
        return Ok(());
    }
    written.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!("{} exists, and its keys may be in use; choose another file", shown_path(path))
        }
        _ => format!("cannot write a key to {}: {error}", shown_path(path)),
    })?;
    Ok(())
}

fn create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}
