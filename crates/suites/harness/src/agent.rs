//! A running `tidings agent`.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::api::Api;
use crate::process::Running;

/// An agent that has reported that it is ready. It is killed on drop, without a farewell.
#[derive(Debug)]
pub struct Agent {
    /// The agent's process.
    pub process: Running,
    /// A client of the agent's HTTP API.
    pub api: Api,
}

impl Agent {
    /// Starts `command`, which runs `tidings agent` with `--http`. Each request to its API may take `http_timeout`.
    /// Fails as [`Running::start`] does.
    ///
    /// The agent generates a token only if `command` gives it a `HOME`. Otherwise its API allows anonymous callers. It
    /// may do without a key, unless `command` sets or removes `TIDINGS_ALLOW_PLAINTEXT`.
    pub fn start(command: &mut Command, http_timeout: Duration) -> Result<Agent> {
        if !command.get_envs().any(|(name, _)| name == "HOME") {
            command.env("TIDINGS_HTTP_ALLOW_ANONYMOUS", "true");
        }
        if !command.get_envs().any(|(name, _)| name == "TIDINGS_ALLOW_PLAINTEXT") {
            command.env("TIDINGS_ALLOW_PLAINTEXT", "true");
        }
        let process = Running::start(command, "event=ready")?;
        let api = Api::new(format!("http://{}", process.field("http")?), http_timeout);
        Ok(Agent { process, api })
    }

    /// Returns the agent's gossip address.
    pub fn address(&self) -> Result<&str> {
        self.process.field("address")
    }

    /// Returns the address of the agent's HTTP API, as `host:port`.
    pub fn http(&self) -> Result<&str> {
        self.process.field("http")
    }

    /// Returns the URL of the agent's web page.
    pub fn page(&self) -> String {
        self.api.url("/")
    }

    /// Makes the agent leave, and fails unless it exits in order within `timeout`. Its farewell need not have reached
    /// enough members, since a busy machine may prevent that.
    #[cfg(unix)]
    pub fn leave(mut self, timeout: Duration) -> Result<()> {
        /// The exit code of an agent whose farewell reached too few members in time.
        const TOO_FEW_TOLD: i32 = 3;

        let status = self.process.terminate(timeout)?;
        let has_left = matches!(status.code(), Some(0 | TOO_FEW_TOLD));
        anyhow::ensure!(has_left, "the agent left with {status}; its log ends with\n  {}", self.last_lines());
        Ok(())
    }

    /// Returns the last lines of the agent's log, for an error message.
    pub fn last_lines(&self) -> String {
        let log = self.process.log();
        log[log.len().saturating_sub(12)..].join("\n  ")
    }
}
