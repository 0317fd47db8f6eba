//! Runs system tools and reports their errors.

use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::linux::requirements;

/// Returns a command for `program`, looked up in `PATH` and the usual sbin directories.
pub(crate) fn command(program: &str) -> Command {
    Command::new(requirements::find(program).unwrap_or_else(|| program.into()))
}

/// Runs `command` with `input` on stdin and returns its stdout. If it fails, the error includes its stderr.
pub(crate) fn run(command: &mut Command, input: &str) -> Result<String> {
    let call = format!("{command:?}");
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("cannot run {call}"))?;
    let written = match child.stdin.take() {
        Some(mut stdin) => stdin.write_all(input.as_bytes()),
        None => Ok(()),
    };
    let output = child.wait_with_output().with_context(|| format!("cannot wait for {call}"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{call} failed ({}): {}\n{input}", output.status, complaint.trim());
    written.with_context(|| format!("{call} did not read its input"))?;
    String::from_utf8(output.stdout).with_context(|| format!("{call} wrote no UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tool_runner_passes_stdin_and_returns_stdout() {
        assert_eq!(run(&mut Command::new("cat"), "a\nb").unwrap(), "a\nb");
    }

    #[test]
    fn tool_failure_names_the_command_and_the_cause() {
        let error = run(Command::new("sh").args(["-c", "echo broken >&2; exit 3"]), "").unwrap_err().to_string();
        assert!(error.contains("sh") && error.contains("broken") && error.contains('3'), "{error}");
    }
}
