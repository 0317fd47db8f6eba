//! Support for the suites that test the `tidings` binary from outside: locates or builds the binary, runs it, and
//! builds released versions to compare with.

mod counter;
mod cpu;
#[cfg(unix)]
mod keys;
mod port;
mod process;
mod program;
mod released;
mod usage;

pub use counter::network_counter;
pub use cpu::CpuGroup;
#[cfg(unix)]
pub use keys::{KeyFile, new_key};
pub use port::free_port;
pub use process::{Running, field_of};
pub use program::Program;
pub use released::{Release, build_folder, repository};
