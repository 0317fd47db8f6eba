//! How far the copies of key-values lag behind their owners, in the two measures of the Scuttlebutt paper.

use std::time::Duration;

use tidings_core::{Instant, Node};

use super::Measure;
use crate::world::World;

/// The most nodes whose copies one sample examines.
const READERS: usize = 16;

/// The lag of copies at one moment, at up to 16 of the running nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Staleness {
    /// The time in seconds since the start.
    pub at_s: f64,
    /// The age in seconds of the oldest write that one of the nodes lacks.
    pub longest_s: f64,
    /// The number of writes that a node lacks, on average.
    pub missing: f64,
}

impl Staleness {
    /// Takes a sample. Returns `None` if nobody has written yet.
    pub(crate) fn of(world: &World, measure: &Measure, running: &[usize]) -> Option<Staleness> {
        let nodes = || running.iter().filter_map(|index| world.node(*index));
        let readers: Vec<&Node> = nodes().step_by(running.len().div_ceil(READERS).max(1)).collect();
        if !measure.has_writes() || readers.is_empty() {
            return None;
        }
        let (mut longest, mut missing) = (Duration::ZERO, 0);
        for (reader, owner) in readers.iter().flat_map(|reader| nodes().map(move |owner| (reader, owner))) {
            let held =
                reader.node_state(owner.id()).map(|state| state.max_version()).filter(|held| *held < owner.version());
            if let Some((held, written)) =
                held.and_then(|held| Some((held, measure.first_write_above(owner.id(), held)?)))
            {
                longest = longest.max(world.now().saturating_duration_since(written));
                missing += owner.version() - held;
            }
        }
        Some(Staleness {
            at_s: world.now().saturating_duration_since(Instant::ZERO).as_secs_f64(),
            longest_s: longest.as_secs_f64(),
            missing: missing as f64 / readers.len() as f64,
        })
    }
}
