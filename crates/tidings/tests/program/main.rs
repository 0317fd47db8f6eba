//! The program `tidings`: the real binary on real sockets. One test binary for all, so that tests that wait run at once.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod agent;
mod commands;
mod demo;
mod embedded;
mod operations;
mod released;
mod support;
