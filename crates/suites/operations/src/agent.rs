//! Starts real agents on loopback.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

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
