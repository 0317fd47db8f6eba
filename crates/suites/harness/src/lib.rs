//! The `tidings` binary, for the suites that test it from outside: where it is, its
//! processes, and the released one to compare with.

mod help;
#[cfg(unix)]
mod keys;
mod port;
mod process;
mod program;
mod released;
mod usage;

pub use help::lost_from_help;
#[cfg(unix)]
pub use keys::{KeyFile, new_key};
pub use port::free_port;
pub use process::{Running, field_of};
pub use program::Program;
pub use released::{RELEASED, build_folder, released_program, released_source, repository};
