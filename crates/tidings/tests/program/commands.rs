//! Tests of the client commands, against real agents and against fake servers.

mod advice;
mod alarms;
mod fake;
mod follow;
mod limits;
#[cfg(target_os = "linux")]
mod output;
mod owners;
mod runner;
mod shared;
mod shell;
mod status;
mod trouble;
mod unreachable;
mod watch;
mod with_agents;

use crate::support::tidings;
