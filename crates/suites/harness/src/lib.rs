//! The `tidings` binary, for the suites that test it from outside: where it is, its
//! processes, and the released ones to compare with.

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
