//! Finds out whether an endpoint's seeds lead only to itself.
//!
//! The driver resolves names, so the endpoint cannot know whether one has further addresses. It goes by many dials instead.

use alloc::collections::BTreeMap;

use crate::basics::id::Address;
use crate::basics::time::Instant;
use crate::node::Node;

/// After this many dials in a row have led back to this node, a seed is taken to stand for no other.
const SELF_DIAL_THRESHOLD: u32 = 8;

/// For each seed, how many dials in a row have led back to this node.
#[derive(Default)]
pub(super) struct OwnSeeds(BTreeMap<Address, u32>);

impl OwnSeeds {
    /// Records that a dial has led back to `node`, which becomes the first of its cluster once all its seeds keep doing
    /// so. Returns whether the user should be warned: the seed has just begun to, and the node waits for a peer.
    pub(super) fn reached_itself(&mut self, now: Instant, node: &mut Node, dialled: &Address) -> bool {
        if node.is_synced() || node.knowledge().members.len() > 0 || !node.seeds().contains(dialled) {
            return false;
        }

        self.0.retain(|seed, _| node.seeds().contains(seed));
        let dials = self.0.entry(dialled.clone()).or_default();
        *dials = dials.saturating_add(1);
        // Once is normal for a name that stands for all members.
        let is_repeated = *dials == 2;

        let is_own = |seed| seed == node.id().gossip_advertise_addr() || self.0.get(seed) >= Some(&SELF_DIAL_THRESHOLD);
        if node.seeds().iter().all(is_own) {
            node.set_first(now, true);
        }
        is_repeated
    }

    /// Records that a dial has failed, or has led to another node.
    pub(super) fn led_elsewhere(&mut self, dialled: &Address) {
        self.0.remove(dialled);
    }
}
