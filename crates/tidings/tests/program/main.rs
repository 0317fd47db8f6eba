//! Tests of every flag, route and limit of the real `tidings` binary. They share one test binary, so that their waits
//! overlap.
//!
//! A test that asserts "never" or "within", or that floods an agent, is marked `#[ignore = "runs alone"]`.
//! `.ci/run matrix` runs the others side by side, and then these one at a time.
#![cfg(unix)]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod agent;
mod commands;
mod demo;
mod embedded;
mod node_settings;
mod operations;
mod released;
#[path = "../support/mod.rs"]
mod support;
