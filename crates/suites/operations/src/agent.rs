//! Starts real agents on loopback.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

/// The deadline of every wait. It is generous; a passing run never waits it out.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// A child process, killed on drop.
pub(crate) struct Running(pub(crate) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts an agent and returns its process, its gossip address and its HTTP address.
pub(crate) fn agent(program: &Path, name: &str, more: &[&str]) -> Result<(Running, String, String)> {
    let own =
        ["agent", "--name", name, "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--gossip-interval", "200ms"];
    let mut command = Command::new(program);
    command.args(own).args(more);
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    let mut running = Running(child.with_context(|| format!("cannot run {}", program.display()))?);
    let mut ready = String::new();
    BufReader::new(running.0.stdout.take().context("no output")?).read_line(&mut ready)?;
    let field = |name: &str| {
        let found = ready.split_whitespace().find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        found.map(str::to_string).with_context(|| format!("the agent's ready line has no {name}: {ready:?}"))
    };
    let (gossip, http) = (field("address")?, field("http")?);
    Ok((running, gossip, http))
}

/// Polls `ask` until it returns true, and fails after `DEADLINE`.
pub(crate) fn eventually(what: &str, mut ask: impl FnMut() -> Result<bool>) -> Result<()> {
    let deadline = Instant::now() + DEADLINE;
    while !ask()? {
        ensure!(Instant::now() < deadline, "timed out after {DEADLINE:?} waiting for {what}");
        thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}
