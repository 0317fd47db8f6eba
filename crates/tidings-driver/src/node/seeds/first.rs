//! Decides whether this node is the first of its cluster: whether it has no other node to join.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use tidings_core::internal::is_alone_at;
use tidings_core::{Address, Node};

use crate::node::Shared;
use crate::node::seeds::{Seed, SeedState};
use crate::runtime::Runtime;

/// The interface on which kube-proxy puts the virtual addresses of all services.
const VIRTUAL_INTERFACE: &str = "kube-ipvs0";

impl Shared {
    /// Handles a dial of `to` that has reached this node at `address`. A seed's address may be a load balancer's, so it
    /// counts as this node's own only if it is local, or once the core has dialled it often enough.
    pub(crate) fn reached_itself<R: Runtime>(&self, to: &Address, address: SocketAddr) {
        if self.read(|node, _| is_alone_at(node, to) || !node.seeds().contains(to)) || self.listens_at::<R>(address) {
            self.names.reached_itself(address);
        }
    }

    /// Returns whether this node listens on all addresses of its host, and `address` is one of them.
    fn listens_at<R: Runtime>(&self, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        let is_on_interface =
            || R::interfaces().is_ok_and(|all| all.iter().any(|(name, own)| *own == ip && name != VIRTUAL_INTERFACE));

        self.local_addr.ip().is_unspecified()
            && self.local_addr.port() == address.port()
            && (ip.is_loopback() || is_on_interface())
    }

    /// Handles a dial of `to` that found nobody. Returns whether `to` is the name of this node all the same: many hosts
    /// resolve their own name to a loopback address, where a node that listens on the host's address does not answer.
    pub(crate) fn missed_itself(&self, to: &Address) -> bool {
        let own_ip = self.local_addr.ip().to_canonical();
        let is_here = |address: &SocketAddr| {
            address.port() == self.local_addr.port() && (address.ip().is_loopback() || address.ip() == own_ip)
        };

        let addresses = self.names.cached(to);
        let is_own =
            !own_ip.is_unspecified() && !own_ip.is_loopback() && !addresses.is_empty() && addresses.iter().all(is_here);
        if is_own {
            addresses.into_iter().for_each(|address| self.names.reached_itself(address));
        }
        is_own
    }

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
