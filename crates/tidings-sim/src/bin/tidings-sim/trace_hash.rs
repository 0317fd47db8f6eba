//! One hash for the runs of many seeds. If a refactoring changes it, some run has behaved differently.

use std::fmt;

use xxhash_rust::xxh3::xxh3_64;

/// The hashes of several runs, combined so that the order in which the runs finish does not matter.
#[derive(Default)]
pub(crate) struct TraceHash(u64);

impl TraceHash {
    pub(crate) fn add(&mut self, seed: u64, hash: impl fmt::Display) {
        self.0 ^= xxh3_64(format!("{seed} {hash}").as_bytes());
    }
}

impl fmt::Display for TraceHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
