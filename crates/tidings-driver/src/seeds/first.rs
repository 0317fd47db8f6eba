//! Decides whether this node is the first of its cluster: whether it has no other node to join.

use std::sync::atomic::Ordering;

use tidings_core::Node;

use crate::node::Shared;
use crate::seeds::{Seed, SeedState};

impl Shared {
    /// Returns the seeds of `node` with their states.
    pub(crate) fn seeds_of(&self, node: &Node) -> Vec<Seed> {
        let mut seeds = self.seeds.read(self.clock.system_now(), node.seeds());
        for seed in &mut seeds {
            // This node's own address is never dialled.
            if seed.address == *node.id().gossip_advertise_addr() || self.names.is_own(&seed.address) {
                seed.state = SeedState::ThisNode;
                seed.failure = None;
            }
        }
        seeds
    }

    /// Returns whether all seeds lead only to this node.
    pub(crate) fn is_sole_seed(&self, node: &Node) -> bool {
        self.seeds_of(node).iter().all(|seed| seed.state == SeedState::ThisNode)
    }

    pub(crate) fn is_first(&self, node: &Node) -> bool {
        !self.seeds.expects_members.load(Ordering::SeqCst) && self.is_sole_seed(node)
    }

    /// Tells the core if this node has turned out to be the first. It is then synced, and stays so.
    pub(crate) fn begin_cluster_if_first(&self) {
        self.with_node(|node, now| {
            if !node.is_synced() && self.is_first(node) {
                node.set_first(now, true);
            }
        });
    }

    /// Records whether remembered members may still answer.
    pub(crate) fn expect_members(&self, may_answer: bool) {
        self.seeds.expects_members.store(may_answer, Ordering::SeqCst);
        if may_answer {
            self.with_node(|node, now| node.set_first(now, false));
        } else {
            self.begin_cluster_if_first();
        }
    }
}
