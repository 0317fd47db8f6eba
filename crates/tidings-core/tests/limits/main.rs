//! Endpoints with low or unequal limits: they sync or say why not, in little traffic and a bounded heap.
//!
//! These tests have their own binary, because they replace the allocator. `--nocapture` shows the figures.
#![cfg(test)]
#![expect(clippy::print_stdout, reason = "the figures of the example embassy's README")]

#[path = "../../../examples/embassy/src/limits.rs"]
mod device;
mod drawn;
mod heap;
mod kept_out;
mod net;
mod requests;
mod timers;
