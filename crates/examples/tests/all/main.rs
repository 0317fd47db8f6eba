//! The tests of the examples, in one program.
#![cfg(test)]

mod holding;
mod http;
mod load;
mod network;
#[cfg(unix)]
mod processes;
#[cfg(unix)]
mod readme;
mod recipes;
mod resets;
mod simulated;
mod statuses;
