//! Gives the checks access to the files in `docs/operations`.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// Returns the path of the file `name` in `docs/operations`.
#[must_use]
pub fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/operations").join(name)
}

/// Reads the file `name` in `docs/operations`.
///
/// # Errors
///
/// Fails if the file cannot be read.
pub fn read(name: &str) -> Result<String> {
    let path = path(name);
    fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}
