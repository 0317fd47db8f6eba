//! The commands that talk to an agent: against real agents, and against what only looks like one.

mod fake;
mod owners;
mod shell;
mod tidings;
mod trouble;
mod unreachable;
mod watch;
mod with_agents;
