//! Support for the suites that test the `tidings` binary from outside: builds the current and the released versions,
//! runs agents and a browser, waits for conditions, and plays scenarios.

#[cfg(feature = "agent")]
mod agent;
#[cfg(feature = "agent")]
mod api;
#[cfg(feature = "agent")]
mod chromium;
mod counter;
mod cpu;
pub mod interrupt;
#[cfg(unix)]
mod keys;
mod name_server;
mod port;
mod process;
mod program;
mod released;
#[cfg(feature = "scenarios")]
pub mod scenarios;
mod state;
mod usage;
mod wait;
#[cfg(feature = "agent")]
pub mod webdriver;

#[cfg(feature = "agent")]
pub use agent::Agent;
#[cfg(feature = "agent")]
pub use api::{Api, http_client};
#[cfg(feature = "agent")]
pub use chromium::Chromium;
pub use counter::network_counter;
pub use cpu::CpuGroup;
#[cfg(unix)]
pub use keys::{KeyFile, new_key};
pub use name_server::{NameServer, Zone};
pub use port::{exclude_spawns, free_port};
pub use process::{Running, field_of};
pub use program::Program;
pub use released::{Release, build_folder, repository};
pub use state::{STATE_DIRECTORY, with_own_state};
pub use wait::{Attempt, Wait};
