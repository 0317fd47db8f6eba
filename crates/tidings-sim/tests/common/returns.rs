//! A cluster whose rack is cut off for so long that no table refutes its verdicts.

use std::ops::Range;
use std::time::Duration;

use tidings_core::EventKind;
use tidings_sim::World;

use super::{id, realistic_cluster_in, secs, with_latency};

pub(crate) const NODES: usize = 120;
pub(crate) const RACK: [usize; 4] = [1, 2, 3, 4];
pub(crate) const CUT: Duration = Duration::from_secs(30);

pub(crate) fn settled() -> World {
    settled_from(1)
}

pub(crate) fn settled_from(seed: u64) -> World {
    let mut world = realistic_cluster_in(World::new(seed, with_latency("200us..2ms")), NODES);
    world.run_until(secs(25));
    world
}

/// Returns the field `informed` of a packet. It overrides what the sender has written before it.
pub(crate) fn informed(is_informed: bool) -> Vec<u8> {
    vec![0xb0, 0x07, is_informed.into()]
}

/// Takes the events, and counts how often the first run of one of the `ended` nodes has become live.
pub(crate) fn revivals(world: &mut World, ended: Range<usize>) -> usize {
    let ended: Vec<_> = ended.map(|index| id(index, 1)).collect();
    let events = world.take_events().into_iter();
    events.filter(|(_, event)| matches!(&event.kind, EventKind::NodeJoined { node } if ended.contains(node))).count()
}
