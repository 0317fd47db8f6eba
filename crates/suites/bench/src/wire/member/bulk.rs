//! Large states and a greedy writer, and the wait until all of a cluster's states have arrived.

use std::time::{Duration, SystemTime};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use crate::wire::report::Note;

/// The last key of a large state. tidings and chitchat both deliver an owner's keys in write order.
pub(super) const LAST_KEY: &str = "last";
/// The key to which a greedy writer writes the time after each chunk.
pub(super) const CHUNK_KEY: &str = "chunk";

/// The size of one key and value of a large state, in bytes: about the same as in quickwit.
const ENTRY_BYTES: usize = 400;
/// The bytes that a greedy writer writes at once. It overwrites the same keys `CHUNKS` chunks later.
const CHUNK_BYTES: usize = 100_000;
const CHUNKS: usize = 30;
/// The time between a greedy writer's chunks, which gives 300 kB a second.
pub(super) const CHUNK_PERIOD: Duration = Duration::from_micros(333_333);

/// How often a node checks whether the large states have arrived.
const LOOKS: Duration = Duration::from_millis(20);

/// How a greedy writer paces itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::wire) enum Greed {
    /// The writer writes 300 kB a second.
    Steady,
    /// The writer writes the next 100 kB as soon as the previous chunk is replicated (tidings only).
    Patient,
}

/// Generates values that compress no better than base64.
pub(super) struct Bulk {
    random: u64,
    chunks: usize,
}

impl Bulk {
    pub(super) fn new(index: usize) -> Bulk {
        Bulk { random: index as u64, chunks: 0 }
    }

    /// Returns a state of `bytes`, or nothing if that is 0.
    pub(super) fn state(&mut self, bytes: usize) -> Vec<(String, String)> {
        let mut entries = self.entries(0, bytes);
        entries.extend((bytes > 0).then(|| (LAST_KEY.to_owned(), String::new())));
        entries
    }

    /// Returns a greedy writer's next chunk.
    pub(super) fn chunk(&mut self) -> Result<Vec<(String, String)>> {
        self.chunks += 1;
        let mut entries = self.entries(self.chunks % CHUNKS * (CHUNK_BYTES / ENTRY_BYTES), CHUNK_BYTES);
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
        entries.push((CHUNK_KEY.to_owned(), now.as_micros().to_string()));
        Ok(entries)
    }

    fn entries(&mut self, first: usize, bytes: usize) -> Vec<(String, String)> {
        let mut letter = || {
            self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            char::from(b'0' + self.random.to_be_bytes()[0] / 4)
        };
        let keys = (first..first + bytes / ENTRY_BYTES).map(|number| format!("bulk/{number:06}"));
        keys.map(|key| {
            let value = (key.len()..ENTRY_BYTES).map(|_| letter()).collect();
            (key, value)
        })
        .collect()
    }
}

/// Reports when `complete`, which counts the other members whose [`LAST_KEY`] has arrived, has reached `owners`.
pub(super) async fn await_states<F: Future<Output = usize>>(owners: usize, complete: impl Fn() -> F) -> Result<()> {
    if owners == 0 {
        return Ok(());
    }
    while complete().await < owners {
        tokio::time::sleep(LOOKS).await;
    }
    Note::Complete(SystemTime::now()).tell()
}
