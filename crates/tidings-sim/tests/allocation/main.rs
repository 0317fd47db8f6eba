//! What nodes allocate, counted by the allocator. Each test counts its own thread, and runs all of its nodes there.
//!
//! `--nocapture` shows the figures.
#![expect(clippy::print_stdout, reason = "the figures of docs/reliability.md")]

mod inputs;
mod leaks;
mod net;
