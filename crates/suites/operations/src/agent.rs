//! Starts real agents on loopback, and runs commands against them.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

#[cfg(unix)]
use anyhow::Context;
use anyhow::Result;
use tidings_harness::{Agent, Wait};

/// The deadline of every wait. It is generous; a passing run never waits it out.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
pub(crate) const WAIT: Wait = Wait { timeout: DEADLINE, interval: Duration::from_millis(200) };

/// Starts an agent on free ports, with the extra flags `more`.
pub(crate) fn agent(program: &Path, name: &str, more: &[&str]) -> Result<Agent> {
    let own =
        ["agent", "--name", name, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gossip-interval", "200ms"];
    Agent::start(Command::new(program).args(own).args(more), DEADLINE)
}

/// Writes a token to a new file that only its owner can read.
pub(crate) fn write_token(path: &Path, token: &str) -> Result<()> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    Ok(options.write(true).create_new(true).open(path)?.write_all(token.as_bytes())?)
}

/// Returns a shell for a script in which `tidings` is `program`, and asks `agent`.
#[cfg(unix)]
pub(crate) fn script(program: &Path, agent: &Agent, text: &str) -> Result<Command> {
    let folder = program.parent().context("the program is in no folder")?;
    let mut shell = Command::new("sh");
    shell.args(["-c", text]).env("TIDINGS_API", agent.http()?);
    shell.env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH")?));
    Ok(shell)
}

/// Runs such a script, all of whose commands must succeed, and returns its output.
#[cfg(unix)]
pub(crate) fn shell(program: &Path, agent: &Agent, text: &str) -> Result<String> {
    crate::tool::run(&mut script(program, agent, &format!("set -e\n{text}"))?, "dash")
}

/// Returns the problems that `tidings status` counts.
#[cfg(unix)]
pub(crate) fn status(program: &Path, agent: &Agent) -> Result<Vec<serde_json::Value>> {
    let list: serde_json::Value = serde_json::from_str(&shell(program, agent, "tidings status --json || true")?)?;
    let present = list["present"].as_array().with_context(|| format!("no problems in {list}"))?;
    Ok(present.iter().filter(|problem| problem["severity"] != "note").cloned().collect())
}
