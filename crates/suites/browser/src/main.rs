//! Tests the agent's web page in a real browser.
//!
//! `env` checks whether this machine can run the suite. `run` builds the `tidings` binary, starts agents, opens their
//! page in headless Chromium and runs the scenarios. See this crate's README.md.

mod agent;
mod command_line;
mod fake;
mod scenario;
mod stage;
mod tab;
mod watch;

use std::process::ExitCode;

fn main() -> ExitCode {
    command_line::obey()
}
