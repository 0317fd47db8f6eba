//! Checks the systemd units with `systemd-analyze`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::manual::adapted;

const BINARY: &str = "/usr/local/bin/tidings";
/// The highest exposure score allowed, out of 100 for a service without hardening. Network access accounts for the
/// remainder.
const MOST_EXPOSED: &str = "15";

/// Verifies the units, and the hardening of the agent's.
pub(crate) fn check(program: &Path, folder: &Path) -> Result<()> {
    let copy = verified_copy("tidings.service", program, folder)?;
    verified_copy("tidings-follow.service", program, folder)?;

    let mut security = analyze("security");
    let security = security.args(["--offline=true", "--threshold", MOST_EXPOSED, "--no-pager"]).arg(&copy);
    crate::tool::run(security, "systemd")?;

    // Check that `systemd-analyze verify` does catch a misspelled field.
    let broken = folder.join("broken.service");
    let text = fs::read_to_string(&copy)?.replace("ProtectSystem=strict", "ProtectSystems=strict");
    fs::write(&broken, text)?;
    let said = verify(&broken).unwrap_or_else(|error| error.to_string());
    ensure!(said.contains("ProtectSystems"), "systemd-analyze verify missed a misspelled field:\n{said}");
    Ok(())
}

/// Verifies a copy of the unit with `program` in place of the installed binary, since that path has to exist.
fn verified_copy(name: &str, program: &Path, folder: &Path) -> Result<PathBuf> {
    let copy = folder.join(name);
    fs::write(&copy, adapted(&tidings_operations::read(name)?, &[(BINARY, &program.display().to_string())])?)?;
    let said = verify(&copy)?;
    ensure!(said.trim().is_empty(), "systemd-analyze verify complains about {name}:\n{said}");
    Ok(copy)
}

fn verify(unit: &Path) -> Result<String> {
    crate::tool::run(analyze("verify").args(["--man=no", "--no-pager"]).arg(unit), "systemd")
        .context("systemd rejects the unit")
}

fn analyze(verb: &str) -> Command {
    let mut command = Command::new("systemd-analyze");
    command.arg(verb);
    command
}
