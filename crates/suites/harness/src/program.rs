//! The `tidings` binary that a suite runs.

use std::env;
use std::ffi::OsStr;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The name of the binary, and of its package.
const NAME: &str = "tidings";

/// The location of a `tidings` binary.
#[derive(Clone, Debug)]
pub struct Program {
    path: PathBuf,
}

impl Program {
    /// Uses the binary at `path`, the value of `--program`. Fails if `path` is not a file.
    pub fn at(path: PathBuf) -> Result<Program> {
        let path = path.canonicalize().with_context(|| format!("--program {}: no such file", path.display()))?;
        ensure!(path.is_file(), "--program {}: not a file; name the tidings binary itself", path.display());
        Ok(Program { path })
    }

    /// Builds the workspace's `tidings` with the same profile as the caller. Fails if cargo is missing or the build
    /// fails.
    pub fn build() -> Result<Program> {
        writeln!(std::io::stdout(), "building {NAME}")?;
        let profile = if cfg!(debug_assertions) { "dev" } else { "release" };
        let messages = run_cargo(Path::new(env!("CARGO_MANIFEST_DIR")), &["--profile".as_ref(), profile.as_ref()])?;
        Program::named_in(&messages)
    }

    /// Builds the `tidings` of the workspace in `folder`. Fails if cargo reused a workspace crate from an earlier build.
    pub(crate) fn rebuild_in(folder: &Path, target: &Path) -> Result<Program> {
        let messages = run_cargo(folder, &["--locked".as_ref(), "--target-dir".as_ref(), target.as_os_str()])?;
        let is_own = |message: &Value| message["package_id"].as_str().is_some_and(|id| id.starts_with("path+"));
        ensure!(
            !parse(&messages).any(|message| is_own(&message) && message["fresh"] == true),
            "another build has used {} meanwhile; try again",
            target.display()
        );
        Program::named_in(&messages)
    }

    fn named_in(messages: &str) -> Result<Program> {
        let path = executable(messages, NAME);
        Ok(Program { path: path.context("cargo built tidings but did not report its path; use --program")? })
    }

    /// Returns the file's path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Builds the program of the workspace in `folder`, and returns cargo's JSON messages.
fn run_cargo(folder: &Path, more: &[&OsStr]) -> Result<String> {
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["build", "--package", NAME, "--bin", NAME])
        .args(["--quiet", "--message-format", "json-render-diagnostics", "--manifest-path"])
        .arg(folder.join("Cargo.toml"))
        .args(more)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot run cargo; name a tidings binary with --program instead")?;
    ensure!(output.status.success(), "cargo did not build tidings ({}); its output says why", output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Parses cargo's messages, one JSON object per line.
fn parse(messages: &str) -> impl DoubleEndedIterator<Item = Value> {
    messages.lines().filter_map(|line| serde_json::from_str(line).ok())
}

/// Finds the path of the executable `name` in cargo's messages.
fn executable(messages: &str, name: &str) -> Option<PathBuf> {
    parse(messages)
        .filter(|message| message["target"]["name"] == name)
        .filter_map(|message| message["executable"].as_str().map(PathBuf::from))
        .next_back()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_executable_is_read_from_cargos_messages() {
        let messages = r#"{"reason":"compiler-artifact","target":{"name":"serde"},"executable":null}
{"reason":"compiler-artifact","target":{"name":"tidings"},"executable":"/t/release/tidings"}
{"reason":"build-finished","success":true}"#;
        assert_eq!(executable(messages, "tidings"), Some("/t/release/tidings".into()));
        assert_eq!(executable("{}\nnot json", "tidings"), None);
    }

    #[test]
    fn missing_program_is_named_in_the_error() {
        let error = format!("{:#}", Program::at("/nowhere/tidings".into()).unwrap_err());
        assert!(error.contains("--program") && error.contains("/nowhere/tidings"), "{error}");
        let error = format!("{:#}", Program::at("/".into()).unwrap_err());
        assert!(error.contains("not a file"), "{error}");
    }
}
