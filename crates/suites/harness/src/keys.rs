//! The key file of an agent.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, id};

use anyhow::{Context as _, Result, ensure};

use crate::program::Program;

/// A temporary key file, deleted on drop.
#[derive(Debug)]
pub struct KeyFile(PathBuf);

impl KeyFile {
    /// Names a file in the temporary folder, without writing it.
    pub fn new(name: &str) -> KeyFile {
        KeyFile(std::env::temp_dir().join(format!("tidings-suite-{}-{name}.key", id())))
    }

    /// Returns the file's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Replaces the file's content and makes it readable by its owner only.
    pub fn write(&self, lines: &[&str]) -> Result<()> {
        fs::write(&self.0, lines.join("\n")).context("cannot write a key file")?;
        fs::set_permissions(&self.0, fs::Permissions::from_mode(0o600)).context("cannot protect a key file")
    }
}

impl Drop for KeyFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns a new key from `tidings keygen`, or an error if the command fails.
pub fn new_key(program: &Program) -> Result<String> {
    let output = Command::new(program.path()).arg("keygen").output().context("tidings keygen")?;
    ensure!(output.status.success(), "tidings keygen: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
