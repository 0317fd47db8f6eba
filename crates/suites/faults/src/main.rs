//! Fault tests for tidings agents on separate hosts, built from network namespaces.
//!
//! `tidings-faults run` builds the `tidings` binary, connects hosts with a switch, starts an agent on each, and runs
//! the scenarios: links that go down, partitions, packet loss, hosts that leave. See this crate's README.md.

#[cfg(target_os = "linux")]
mod linux;

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    linux::obey()
}

#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    eprintln!("error: hosts are made of network namespaces, which only Linux has; run this on Linux");
    ExitCode::FAILURE
}
