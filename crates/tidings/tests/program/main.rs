//! Tests of the real `tidings` binary on real sockets. They share one test binary, so that their waits overlap.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod agent;
mod commands;
mod demo;
mod embedded;
mod operations;
mod released;
mod support;
