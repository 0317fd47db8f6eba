//! Gives nodes in virtual time what released ones have sent or stored. Never change a sample.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod members;
mod shared_map;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

fn samples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples")
}

fn sample(name: &str) -> Vec<u8> {
    fs::read(samples().join(name)).unwrap()
}
