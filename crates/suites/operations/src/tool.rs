//! Runs external programs.

use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};

/// Runs `command`, which must succeed, and returns its standard output and error together. `package` is the Debian
/// package to suggest if the program is missing.
pub(crate) fn run(command: &mut Command, package: &str) -> Result<String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let Output { status, stdout, stderr } = command
        .output()
        .with_context(|| format!("cannot run {name}; on Debian, install it with 'apt-get install {package}'"))?;
    let said = format!("{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    ensure!(status.success(), "{name} failed ({status}):\n{said}");
    Ok(said)
}
