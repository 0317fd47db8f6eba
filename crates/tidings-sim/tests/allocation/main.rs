//! Measures the nodes' allocations with a counting allocator. Each test runs its nodes on one thread, and counts only
//! there.
//!
//! `--nocapture` shows the figures.
#![expect(clippy::print_stdout, reason = "the figures of README.md")]

mod endpoint;
mod inputs;
mod leaks;
mod meter;
#[path = "../../../tidings-core/tests/net/mod.rs"]
mod net;
mod recordings;
